#pragma once
// Takes the secrets out of the texts of a configuration file, and keeps them for its env-file.

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace waybill::cli {

/// The variables of one file. Thread-confined.
class SecretVariables {
 public:
  /// Returns the URL with `${PREFIX_PASSWORD}` and the like for all that messages would hide of it.
  [[nodiscard]] std::string extract_url_secrets(const std::string& url, const std::string& prefix);
  /// Returns a reference to a new variable with this value. A name that is taken gets a number.
  [[nodiscard]] std::string add_variable(const std::string& name, std::string_view value);

  [[nodiscard]] std::vector<std::string> names() const;
  /// Returns the env-file, or an empty text if there is no secret.
  [[nodiscard]] std::string env_file_text() const;

 private:
  std::vector<std::pair<std::string, std::string>> values_;
};

/// Returns the text so that it stays as it is in a file whose variables are expanded.
[[nodiscard]] std::string escape_variable_syntax(std::string_view text);

}  // namespace waybill::cli
