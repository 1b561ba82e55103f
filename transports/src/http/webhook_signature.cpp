#include "http/webhook_signature.hpp"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <array>
#include <optional>
#include <stdexcept>

#include "waybill/binary_body.hpp"
#include "waybill/error.hpp"

namespace waybill::transports {
namespace {

using Bytes = std::vector<unsigned char>;

constexpr std::string_view kShared = "whsec_";
constexpr std::string_view kPrivate = "whsk_";
constexpr std::size_t kShortestSecret = 24;
constexpr std::size_t kLongestSecret = 64;
constexpr std::size_t kSeed = 32;     // of an ed25519 private key
constexpr std::size_t kKeyPair = 64;  // seed and public key

const unsigned char* bytes_of(std::string_view text) { return reinterpret_cast<const unsigned char*>(text.data()); }

std::string to_base64(const unsigned char* bytes, std::size_t count) {
  return base64_encode({reinterpret_cast<const char*>(bytes), count});
}

std::optional<Bytes> from_base64(std::string_view text) {
  if (text.empty() || text.size() % 4 != 0) return std::nullopt;
  Bytes bytes(text.size() / 4 * 3);
  if (EVP_DecodeBlock(bytes.data(), bytes_of(text), static_cast<int>(text.size())) < 0) return std::nullopt;
  bytes.resize(bytes.size() - (text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0));
  return bytes;
}

struct FreeKey {
  void operator()(EVP_PKEY* key) const noexcept { EVP_PKEY_free(key); }
};
struct FreeContext {
  void operator()(EVP_MD_CTX* context) const noexcept { EVP_MD_CTX_free(context); }
};

void require(bool done) {
  if (!done) throw std::runtime_error("OpenSSL could not sign");
}

}  // namespace

std::string digest_of(std::string_view text) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned length = 0;
  require(EVP_Digest(text.data(), text.size(), digest.data(), &length, EVP_sha256(), nullptr) == 1);
  std::string digits;
  for (unsigned at = 0; at < length; ++at) {
    constexpr std::string_view kHex = "0123456789abcdef";
    digits += kHex[digest.at(at) >> 4U];
    digits += kHex[digest.at(at) & 15U];
  }
  return digits;
}

struct WebhookSigner::Key {
  Bytes shared;  ///< HMAC-SHA256; empty: ed25519
  std::unique_ptr<EVP_PKEY, FreeKey> own{};

  [[nodiscard]] std::string sign(const std::string& content) const {
    if (!shared.empty()) {
      std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
      unsigned length = 0;
      require(HMAC(EVP_sha256(), shared.data(), static_cast<int>(shared.size()), bytes_of(content), content.size(),
                   digest.data(), &length) != nullptr);
      return "v1," + to_base64(digest.data(), length);
    }
    const std::unique_ptr<EVP_MD_CTX, FreeContext> context(EVP_MD_CTX_new());
    std::array<unsigned char, 64> signature{};
    std::size_t length = signature.size();
    require(context != nullptr && EVP_DigestSignInit(context.get(), nullptr, nullptr, nullptr, own.get()) == 1 &&
            EVP_DigestSign(context.get(), signature.data(), &length, bytes_of(content), content.size()) == 1);
    return "v1a," + to_base64(signature.data(), length);
  }
};

WebhookSigner::WebhookSigner(const std::vector<std::string>& secrets) {
  std::size_t number = 0;
  for (const std::string& secret : secrets) {
    const std::string which = "signing secret " + std::to_string(++number);
    const bool is_shared = secret.starts_with(kShared);
    if (!is_shared && !secret.starts_with(kPrivate))
      throw ConfigError(which + " begins neither with whsec_ (HMAC-SHA256) nor with whsk_ (ed25519)");
    std::optional<Bytes> bytes = from_base64(std::string_view(secret).substr((is_shared ? kShared : kPrivate).size()));
    if (!bytes) throw ConfigError(which + " has no base64 behind its prefix");
    if (is_shared) {
      if (bytes->size() < kShortestSecret || bytes->size() > kLongestSecret)
        throw ConfigError(which + " has " + std::to_string(bytes->size()) + " bytes; 24 to 64 are wanted");
      keys_.push_back({std::move(*bytes)});
      continue;
    }
    if (bytes->size() != kSeed && bytes->size() != kKeyPair)
      throw ConfigError(which + " is no ed25519 private key: it has " + std::to_string(bytes->size()) +
                        " bytes, 32 or 64 are wanted");
    keys_.push_back({{},
                     std::unique_ptr<EVP_PKEY, FreeKey>(
                         EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, bytes->data(), kSeed))});
    if (keys_.back().own == nullptr) throw ConfigError(which + " is no ed25519 private key");
  }
}

WebhookSigner::~WebhookSigner() = default;
WebhookSigner::WebhookSigner(WebhookSigner&&) noexcept = default;
WebhookSigner& WebhookSigner::operator=(WebhookSigner&&) noexcept = default;

std::string WebhookSigner::sign(std::string_view id, std::chrono::seconds timestamp, std::string_view body) const {
  std::string content(id);
  content.append(".").append(std::to_string(timestamp.count())).append(".").append(body);
  std::string signatures;
  for (const Key& key : keys_) signatures += (signatures.empty() ? "" : " ") + key.sign(content);
  return signatures;
}

}  // namespace waybill::transports
