#include "http/webhook_signature.hpp"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <array>
#include <optional>
#include <stdexcept>

#include "core/internal/text.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/error.hpp"

namespace waybill::transports {
namespace {

using Bytes = std::vector<unsigned char>;

constexpr std::string_view kShared = "whsec_";
constexpr std::string_view kPrivate = "whsk_";
constexpr std::string_view kPublic = "whpk_";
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

template <class Key>
std::string hmac_of(const Key& key, std::string_view content) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  unsigned length = 0;
  require(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), bytes_of(content), content.size(), digest.data(),
               &length) != nullptr);
  return {digest.begin(), digest.begin() + length};
}

bool is_ed25519_signature(std::string_view signature, std::string_view public_key, std::string_view content) {
  const std::unique_ptr<EVP_PKEY, FreeKey> key(
      EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nullptr, bytes_of(public_key), public_key.size()));
  const std::unique_ptr<EVP_MD_CTX, FreeContext> context(EVP_MD_CTX_new());
  // The host's own use of OpenSSL must not find this failure in the thread's queue of errors.
  ERR_set_mark();
  const bool is_valid =
      key != nullptr && context != nullptr &&
      EVP_DigestVerifyInit(context.get(), nullptr, nullptr, nullptr, key.get()) == 1 &&
      EVP_DigestVerify(context.get(), bytes_of(signature), signature.size(), bytes_of(content), content.size()) == 1;
  ERR_pop_to_mark();
  return is_valid;
}

}  // namespace

std::string signed_request(std::string_view id, std::string_view timestamp, std::string_view body) {
  return std::string(id).append(".").append(timestamp).append(".").append(body);
}

std::string signed_origin(std::string_view origin, std::string_view signatures) {
  return std::string(origin).append(" ").append(signatures);
}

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
    if (!shared.empty()) return "v1," + base64_encode(hmac_of(shared, content));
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

std::string WebhookSigner::sign(const std::string& content) const {
  std::string signatures;
  for (const Key& key : keys_) signatures += (signatures.empty() ? "" : " ") + key.sign(content);
  return signatures;
}

WebhookVerifier::WebhookVerifier(const std::vector<std::string>& secrets) {
  for (std::size_t at = 0; at < secrets.size(); ++at) {
    const std::string_view secret = detail::trim(secrets[at]);
    if (secret.empty()) continue;
    std::string key = base64_decode(secret.substr(secret.find('_') + 1)).value_or("");
    if (secret.starts_with(kShared) && key.size() >= kShortestSecret)
      shared_.push_back(std::move(key));
    else if (secret.starts_with(kPublic) && key.size() == kSeed)
      public_.push_back(std::move(key));
    else
      throw ConfigError(
          "secret " + std::to_string(at + 1) +
          " must be whsec_ and the base64 of at least 24 bytes, or whpk_ and that of an ed25519 public key");
  }
  if (shared_.empty() && public_.empty()) throw ConfigError("receive() needs secrets, or else `unverified`");
}

bool WebhookVerifier::verifies(std::string_view signatures, std::string_view content) const {
  std::vector<std::string> digests(shared_.size());
  std::transform(shared_.begin(), shared_.end(), digests.begin(),
                 [&](const auto& key) { return hmac_of(key, content); });
  int ed25519_left = 8;  // Each such signature costs a pass over the body.
  for (std::string_view entry : detail::split_at(' ', signatures)) {
    const std::string_view version = detail::cut_word(entry, ',');
    const std::optional<std::string> given = base64_decode(entry);
    if (!given) continue;
    const auto is_digest = [&](const std::string& digest) {
      return given->size() == digest.size() && CRYPTO_memcmp(given->data(), digest.data(), digest.size()) == 0;
    };
    const auto is_by = [&](const std::string& key) { return is_ed25519_signature(*given, key, content); };
    if (version == "v1" && std::any_of(digests.begin(), digests.end(), is_digest)) return true;
    if (version == "v1a" && ed25519_left-- > 0 && std::any_of(public_.begin(), public_.end(), is_by)) return true;
  }
  return false;
}

}  // namespace waybill::transports
