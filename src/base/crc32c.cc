#include "base/crc32c.h"

#include <array>

#include "base/bytes.h"

#if defined(__x86_64__)
#include <nmmintrin.h>
#endif

namespace kvd::base {
namespace {

constexpr uint32_t kPolynomial = 0x82f63b78;  // reflected

using Tables = std::array<std::array<uint32_t, 256>, 8>;

// Tables[k][b] is the checksum of byte b followed by k zero bytes. With them a loop handles eight bytes at
// once.
constexpr Tables MakeTables() {
  Tables t{};
  for (uint32_t b = 0; b < 256; ++b) {
    uint32_t crc = b;
    for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1) ^ ((crc & 1) ? kPolynomial : 0);
    t[0][b] = crc;
  }
  for (size_t k = 1; k < t.size(); ++k) {
    for (uint32_t b = 0; b < 256; ++b) t[k][b] = (t[k - 1][b] >> 8) ^ t[0][t[k - 1][b] & 0xff];
  }
  return t;
}

constexpr Tables kTables = MakeTables();

uint32_t UpdateWithTables(uint32_t crc, const char* p, size_t n) {
  crc = ~crc;
  for (; n >= 8; p += 8, n -= 8) {
    uint64_t v = LoadLittleEndian64(p) ^ crc;
    crc = 0;
    for (size_t k = 0; k < 8; ++k) crc ^= kTables[7 - k][(v >> (8 * k)) & 0xff];
  }
  for (; n > 0; ++p, --n) crc = (crc >> 8) ^ kTables[0][(crc ^ static_cast<uint8_t>(*p)) & 0xff];
  return ~crc;
}

// Polynomials over GF(2) of degree below 32, with reflected bits: the highest bit is the coefficient of x^0.
constexpr uint32_t kOne = uint32_t{1} << 31;
constexpr uint32_t kXToThe8 = kOne >> 8;

// a * b modulo the polynomial of the checksum.
constexpr uint32_t Multiply(uint32_t a, uint32_t b) {
  uint32_t product = 0;
  for (uint32_t bit = kOne; bit != 0; bit >>= 1) {
    if ((a & bit) != 0) product ^= b;
    b = (b >> 1) ^ ((b & 1) != 0 ? kPolynomial : 0);
  }
  return product;
}

#if defined(__x86_64__)
// The instruction takes three cycles, and the CPU can start one in each cycle. So three lanes of this size are
// calculated together.
constexpr size_t kLaneBytes = 256;

using LaneTables = std::array<std::array<uint32_t, 256>, 4>;

// LaneTables[k][b] is what byte k of a checksum, with the value b, becomes after a lane of zeros.
constexpr LaneTables MakeLaneTables() {
  uint32_t shift = kOne;
  for (size_t i = 0; i < kLaneBytes; ++i) shift = Multiply(shift, kXToThe8);
  LaneTables t{};
  for (size_t k = 0; k < t.size(); ++k) {
    for (uint32_t b = 0; b < 256; ++b) t[k][b] = Multiply(shift, b << (8 * k));
  }
  return t;
}

constexpr LaneTables kLaneTables = MakeLaneTables();

uint64_t SkipLane(uint64_t state) {
  return kLaneTables[0][state & 0xff] ^ kLaneTables[1][(state >> 8) & 0xff] ^
         kLaneTables[2][(state >> 16) & 0xff] ^ kLaneTables[3][(state >> 24) & 0xff];
}

__attribute__((target("sse4.2"))) uint32_t UpdateWithInstruction(uint32_t crc, const char* p, size_t n) {
  uint64_t state = ~crc;
  for (; n >= 3 * kLaneBytes; p += 3 * kLaneBytes, n -= 3 * kLaneBytes) {
    uint64_t second = 0;
    uint64_t third = 0;
    for (size_t i = 0; i < kLaneBytes; i += 8) {
      state = _mm_crc32_u64(state, LoadLittleEndian64(p + i));
      second = _mm_crc32_u64(second, LoadLittleEndian64(p + kLaneBytes + i));
      third = _mm_crc32_u64(third, LoadLittleEndian64(p + 2 * kLaneBytes + i));
    }
    state = SkipLane(SkipLane(state) ^ second) ^ third;
  }
  for (; n >= 8; p += 8, n -= 8) state = _mm_crc32_u64(state, LoadLittleEndian64(p));
  uint32_t tail = static_cast<uint32_t>(state);
  for (; n > 0; ++p, --n) tail = _mm_crc32_u8(tail, static_cast<uint8_t>(*p));
  return ~tail;
}
#endif

using Update = uint32_t (*)(uint32_t, const char*, size_t);

Update ChooseUpdate() {
#if defined(__x86_64__)
  if (__builtin_cpu_supports("sse4.2")) return UpdateWithInstruction;
#endif
  return UpdateWithTables;
}

}  // namespace

uint32_t Crc32c(uint32_t crc, std::string_view data) {
  static const Update update = ChooseUpdate();
  return update(crc, data.data(), data.size());
}

uint32_t CombineCrc32c(uint32_t a, uint32_t b, uint64_t b_bytes) {
  // Appending a zero byte to A multiplies its checksum by x^8.
  uint32_t shift = kOne;
  for (uint32_t power = kXToThe8; b_bytes != 0; b_bytes >>= 1, power = Multiply(power, power)) {
    if ((b_bytes & 1) != 0) shift = Multiply(shift, power);
  }
  return Multiply(shift, a) ^ b;
}

namespace crc32c_internal {
uint32_t PortableCrc32c(uint32_t crc, std::string_view data) {
  return UpdateWithTables(crc, data.data(), data.size());
}
}  // namespace crc32c_internal

}  // namespace kvd::base
