#include "server/archive/sealed_target.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "base/bytes.h"
#include "base/check.h"
#include "base/file_system.h"
#include "base/hex.h"
#include "base/strings.h"
#include "base/user_text.h"

namespace kvd::server::archive {
namespace {

constexpr std::string_view kMagic = "kvdseal1";
constexpr size_t kKeyBytes = 32;
constexpr size_t kSaltBytes = 32;
constexpr size_t kHeadBytes = kMagic.size() + kSaltBytes;
constexpr size_t kChunkBytes = 1 << 20;
constexpr size_t kTagBytes = 16;
constexpr size_t kNonceBytes = 12;

std::string Hmac(std::string_view key, std::string_view data) {
  std::string out(kKeyBytes, '\0');
  unsigned size = 0;
  const void* done = HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                          reinterpret_cast<const unsigned char*>(data.data()), data.size(),
                          reinterpret_cast<unsigned char*>(out.data()), &size);
  KVD_CHECK(done != nullptr && size == kKeyBytes, "SHA-256 is always there");
  return out;
}

// HKDF (RFC 5869) for one block of output.
std::string KeyOf(std::string_view key, std::string_view salt, std::string_view path) {
  return Hmac(Hmac(salt, key), base::StrCat("kvd archive ", path, std::string_view("\x01", 1)));
}

// Encrypts or decrypts the chunks of one file in order.
class ChunkCipher {
 public:
  ChunkCipher(const std::string& key, bool encrypt) : context_(EVP_CIPHER_CTX_new()), encrypt_(encrypt) {
    KVD_CHECK(context_ != nullptr && EVP_CipherInit_ex(context_, EVP_aes_256_gcm(), nullptr, Bytes(key),
                                                       nullptr, encrypt ? 1 : 0) == 1,
              "AES-256-GCM is always there");
  }
  ~ChunkCipher() { EVP_CIPHER_CTX_free(context_); }
  ChunkCipher(const ChunkCipher&) = delete;
  ChunkCipher& operator=(const ChunkCipher&) = delete;

  // False if a chunk to decrypt has a wrong tag.
  bool Next(std::string_view chunk, bool last, std::string* out) {
    std::array<unsigned char, kNonceBytes> nonce{};
    base::StoreBigEndian64(nonce.data() + 3, number_++);
    nonce.back() = last ? 1 : 0;
    bool ok = EVP_CipherInit_ex(context_, nullptr, nullptr, nullptr, nonce.data(), -1) == 1;
    std::array<char, kTagBytes> tag{};
    if (!encrypt_) {
      if (chunk.size() < kTagBytes) return false;
      chunk.copy(tag.data(), kTagBytes, chunk.size() - kTagBytes);
      chunk.remove_suffix(kTagBytes);
      ok = ok && EVP_CIPHER_CTX_ctrl(context_, EVP_CTRL_GCM_SET_TAG, kTagBytes, tag.data()) == 1;
    }
    out->resize(chunk.size());
    int written = 0;
    int rest = 0;
    ok = ok &&
         EVP_CipherUpdate(context_, reinterpret_cast<unsigned char*>(out->data()), &written, Bytes(chunk),
                          static_cast<int>(chunk.size())) == 1 &&
         EVP_CipherFinal_ex(context_, reinterpret_cast<unsigned char*>(out->data()) + written, &rest) == 1;
    if (encrypt_) {
      ok = ok && EVP_CIPHER_CTX_ctrl(context_, EVP_CTRL_GCM_GET_TAG, kTagBytes, tag.data()) == 1;
      KVD_CHECK(ok, "encrypting in memory cannot fail");
      out->append(tag.data(), kTagBytes);
    }
    return ok;
  }

 private:
  static const unsigned char* Bytes(std::string_view text) {
    return reinterpret_cast<const unsigned char*>(text.data());
  }

  EVP_CIPHER_CTX* const context_;
  const bool encrypt_;
  uint64_t number_ = 0;
};

class SealedTarget final : public Target {
 public:
  SealedTarget(std::unique_ptr<Target> target, std::string key)
      : target_(std::move(target)), key_(std::move(key)) {}
  ~SealedTarget() override { OPENSSL_cleanse(key_.data(), key_.size()); }

  const std::string& url() const override { return target_->url(); }
  std::string key_id() const override {
    return key_.empty() ? "" : absl::BytesToHexString(Hmac(key_, "kvd archive key ID").substr(0, 4));
  }
  absl::StatusOr<std::vector<std::string>> Directories() override { return target_->Directories(); }
  absl::StatusOr<std::vector<std::string>> Files(const std::string& directory,
                                                 const std::string& after) override {
    return target_->Files(directory, after);
  }
  absl::Status Remove(const std::string& path) override { return target_->Remove(path); }
  absl::Status Tidy(const std::string& directory) override { return target_->Tidy(directory); }
  std::optional<uint64_t> FreeBytes() override { return target_->FreeBytes(); }
  void Interrupt() override { target_->Interrupt(); }

  absl::Status Put(const std::string& path, ReadPiece next) override { return PutSized(path, 0, next); }

  absl::Status PutSized(const std::string& path, uint64_t bytes, ReadPiece next) override {
    if (key_.empty()) return target_->PutSized(path, bytes, next);
    std::string salt(kSaltBytes, '\0');
    if (RAND_bytes(reinterpret_cast<unsigned char*>(salt.data()), kSaltBytes) != 1) {
      return absl::InternalError("there are no random numbers for an encrypted file");
    }
    ChunkCipher cipher(KeyOf(key_, salt, path), /*encrypt=*/true);
    std::string head = base::StrCat(kMagic, salt);
    std::string plain;
    bool ended = false;
    bool finished = false;
    const uint64_t sealed_bytes = kHeadBytes + bytes + (bytes / kChunkBytes + 1) * kTagBytes;
    return target_->PutSized(path, sealed_bytes, [&]() -> absl::StatusOr<std::string> {
      if (!head.empty()) return std::exchange(head, std::string());
      if (finished) return std::string();
      // A chunk is the last one only if nothing follows it.
      while (!ended && plain.size() <= kChunkBytes) {
        const absl::StatusOr<std::string> piece = next();
        if (!piece.ok()) return piece.status();
        ended = piece->empty();
        plain.append(*piece);
      }
      finished = plain.size() <= kChunkBytes;
      const size_t size = std::min(plain.size(), kChunkBytes);
      std::string sealed;
      cipher.Next(std::string_view(plain).substr(0, size), finished, &sealed);
      plain.erase(0, size);
      return sealed;
    });
  }

  absl::Status Get(const std::string& path, WritePiece sink) override {
    std::unique_ptr<ChunkCipher> cipher;
    std::string sealed;
    std::string plain;
    const auto open = [&](size_t size, bool last) -> absl::Status {
      if (!cipher->Next(std::string_view(sealed).substr(0, size), last, &plain)) {
        return absl::DataLossError(base::StrCat(
            url(), "/", path, " cannot be decrypted: it has another key, was changed, or is cut off"));
      }
      sealed.erase(0, size);
      return plain.empty() ? absl::OkStatus() : sink(plain);
    };
    bool checked = false;
    const auto check = [&]() -> absl::Status {
      checked = true;
      const bool is_sealed = std::string_view(sealed).starts_with(kMagic);
      if (is_sealed == !key_.empty()) return absl::OkStatus();
      return absl::FailedPreconditionError(
          base::StrCat(url(), "/", path,
                       is_sealed ? " is encrypted: --backup-encryption-key-file must name the key"
                                 : " is not encrypted: leave out --backup-encryption-key-file"));
    };
    absl::Status got = target_->Get(path, [&](std::string_view piece) -> absl::Status {
      if (checked && key_.empty()) return sink(piece);
      sealed.append(piece);
      if (!checked) {
        if (sealed.size() < kHeadBytes) return absl::OkStatus();
        if (absl::Status right = check(); !right.ok()) return right;
        if (key_.empty()) return sink(std::exchange(sealed, std::string()));
        cipher = std::make_unique<ChunkCipher>(
            KeyOf(key_, std::string_view(sealed).substr(kMagic.size(), kSaltBytes), path), /*encrypt=*/false);
        sealed.erase(0, kHeadBytes);
      }
      while (sealed.size() > kChunkBytes + kTagBytes) {
        if (absl::Status opened = open(kChunkBytes + kTagBytes, false); !opened.ok()) return opened;
      }
      return absl::OkStatus();
    });
    if (!got.ok()) return got;
    if (!checked) {  // shorter than the head of an encrypted file
      if (!key_.empty()) return absl::DataLossError(base::StrCat(url(), "/", path, " is cut off"));
      return sealed.empty() ? absl::OkStatus() : sink(sealed);
    }
    return key_.empty() ? absl::OkStatus() : open(sealed.size(), true);
  }

 private:
  const std::unique_ptr<Target> target_;
  std::string key_;
};

}  // namespace

absl::StatusOr<std::string> ReadKeyFile(base::FileSystem& fs, const std::string& path) {
  absl::StatusOr<std::string> text = base::ReadText(fs, path);
  if (!text.ok()) return text.status();
  absl::StripAsciiWhitespace(&*text);
  const size_t other = text->find_first_not_of("0123456789abcdefABCDEF");
  if (other != std::string::npos || text->size() != 2 * kKeyBytes) {
    const std::string found = other == std::string::npos
                                  ? base::StrCat("it has ", text->size())
                                  : base::StrCat("character ", other + 1, " is not such a digit");
    return absl::InvalidArgumentError(base::StrCat(path, " must have a key of 64 hexadecimal digits, but ",
                                                   found, ": `openssl rand -hex 32` makes one"));
  }
  std::string key(kKeyBytes, '\0');
  for (size_t i = 0; i < kKeyBytes; ++i) {
    key[i] = static_cast<char>(base::HexDigit((*text)[2 * i]) * 16 + base::HexDigit((*text)[2 * i + 1]));
  }
  return key;
}

std::unique_ptr<Target> SealTarget(std::unique_ptr<Target> target, std::string key) {
  return std::make_unique<SealedTarget>(std::move(target), std::move(key));
}

}  // namespace kvd::server::archive
