#include "server/http/gateway/json_request.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>
#include <limits>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "base/protobuf_wire.h"
#include "base/strings.h"
#include "base/utf8.h"
#include "server/http/gateway/go_json.h"

namespace kvd::server {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;

// Builds an encoded message. A nested message is written before its length is known, so the lengths are
// inserted at the end.
class MessageBuilder {
 public:
  // For fields that are not messages.
  std::string& fields() { return bytes_; }
  void Open(int field) {
    base::AppendTag(bytes_, static_cast<uint32_t>(field), base::WireType::kLength);
    open_.push_back({lengths_.size(), inserted_bytes_});
    lengths_.push_back({bytes_.size(), 0});
  }
  void Close() {
    const auto [index, inserted_before] = open_.back();
    open_.pop_back();
    Length& length = lengths_[index];
    length.value = bytes_.size() - length.at + (inserted_bytes_ - inserted_before);
    inserted_bytes_ += base::VarintSize(length.value);
  }
  std::string Finish() {
    if (lengths_.empty()) return std::move(bytes_);
    std::string message;
    message.reserve(bytes_.size() + inserted_bytes_);
    size_t done = 0;
    for (const Length& length : lengths_) {
      message.append(bytes_, done, length.at - done);
      base::AppendVarint(message, length.value);
      done = length.at;
    }
    message.append(bytes_, done);
    return message;
  }

 private:
  struct Length {
    size_t at;  // in bytes_
    uint64_t value;
  };
  struct OpenMessage {
    size_t length;  // index in lengths_
    size_t inserted_before;
  };

  std::string bytes_;
  std::vector<Length> lengths_;
  std::vector<OpenMessage> open_;
  size_t inserted_bytes_ = 0;  // encoded lengths of all closed messages
};

// The value of each character of base64; 64 for others. Both alphabets, which do not contradict each other.
constexpr std::array<uint8_t, 256> kBase64Values = [] {
  std::array<uint8_t, 256> values{};
  values.fill(64);
  constexpr std::string_view kAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
  for (size_t i = 0; i < kAlphabet.size(); ++i) {
    values[static_cast<unsigned char>(kAlphabet[i])] = static_cast<uint8_t>(i);
  }
  values['-'] = 62;
  values['_'] = 63;
  return values;
}();

// Like Go's decoder: padding is required exactly if the length is a multiple of four, and line ends are
// ignored. False if `text` is not base64.
bool DecodeBase64(std::string_view text, std::string* out) {
  // find_first_of would make a call for each character of the text.
  const auto has = [text](char c) { return text.find(c) != std::string_view::npos; };
  if ((has('-') || has('_')) && (has('+') || has('/'))) return false;
  std::string joined;
  const bool padded = text.size() % 4 == 0;
  if (has('\r') || has('\n')) {
    std::copy_if(text.begin(), text.end(), std::back_inserter(joined),
                 [](char c) { return c != '\r' && c != '\n'; });
    text = joined;
  }
  if (padded) {
    if (text.size() % 4 != 0) return false;
    for (int i = 0; i < 2 && text.ends_with('='); ++i) text.remove_suffix(1);
  }
  if (text.size() % 4 == 1) return false;
  out->resize(text.size() / 4 * 3 + 3);
  char* to = out->data();
  uint32_t seen = 0;  // the bits of all values
  const auto decode = [&](const char* four) {
    const auto value = [four](int i) -> uint32_t {
      return kBase64Values[static_cast<unsigned char>(four[i])];
    };
    const uint32_t a = value(0), b = value(1), c = value(2), d = value(3);
    seen |= a | b | c | d;
    *to++ = static_cast<char>(a << 2 | b >> 4);
    *to++ = static_cast<char>(b << 4 | c >> 2);
    *to++ = static_cast<char>(c << 6 | d);
  };
  const size_t whole = text.size() / 4 * 4;
  for (size_t at = 0; at < whole; at += 4) decode(&text[at]);
  std::array last{'A', 'A', 'A', 'A'};
  text.copy(last.data(), last.size(), whole);
  decode(last.data());
  out->resize(text.size() * 3 / 4);
  return seen < 64;
}

// Eight bytes at a time, because most of a request is base64.
bool HasOnlyAscii(std::string_view text) {
  uint64_t bits = 0;
  for (uint64_t word = 0; text.size() >= sizeof word; text.remove_prefix(sizeof word)) {
    std::memcpy(&word, text.data(), sizeof word);
    bits |= word;
  }
  for (const char c : text) bits |= static_cast<unsigned char>(c);
  return (bits & 0x8080808080808080) == 0;
}

struct Integer {
  bool negative;
  uint64_t magnitude;
};

// The value of a JSON number, which may have a fraction or exponent: 1.5e1 is 15. False if it is no integer,
// or does not fit.
bool ParseInteger(std::string_view number, Integer* value) {
  value->negative = number.starts_with('-');
  if (value->negative) number.remove_prefix(1);
  if (number.find_first_not_of("0123456789") == std::string_view::npos) {
    return absl::SimpleAtoi(base::ToAbsl(number), &value->magnitude);
  }
  const size_t exponent_at = std::min(number.find_first_of("eE"), number.size());
  std::string_view digits = number.substr(0, exponent_at);
  const size_t point = std::min(digits.find('.'), digits.size());
  std::string fraction(digits.substr(std::min(point + 1, digits.size())));
  fraction.erase(fraction.find_last_not_of('0') + 1);
  std::string all = base::StrCat(digits.substr(0, point), fraction);
  all.erase(0, all.find_first_not_of('0'));
  value->magnitude = 0;
  if (all.empty()) return true;
  int32_t exponent = 0;
  if (exponent_at < number.size() &&
      !absl::SimpleAtoi(base::ToAbsl(number.substr(exponent_at + 1)), &exponent)) {
    return false;
  }
  // How many zeros follow the digits; below 0: how many digits are behind the point.
  const int64_t zeros = exponent - static_cast<int64_t>(fraction.size());
  if (zeros > std::numeric_limits<uint64_t>::digits10) return false;
  if (zeros >= 0) {
    all.append(static_cast<size_t>(zeros), '0');
  } else {
    const auto behind = static_cast<size_t>(-zeros);
    if (behind >= all.size() || all.find_first_not_of('0', all.size() - behind) != std::string::npos)
      return false;
    all.resize(all.size() - behind);
  }
  return absl::SimpleAtoi(all, &value->magnitude);
}

// The number at the start of a string's text. "" if there is none.
std::string_view NumberIn(std::string_view text) {
  constexpr std::string_view kBlanks = " \t\r\n\v\f";
  if (text.empty() || kBlanks.find(text.front()) != std::string_view::npos ||
      kBlanks.find(text.back()) != std::string_view::npos) {
    return {};
  }
  const absl::StatusOr<std::string_view> number = TakeJsonValue(&text);
  if (!number.ok() || (number->front() != '-' && (number->front() < '0' || number->front() > '9'))) return {};
  const bool continues = !text.empty() && (absl::ascii_isalnum(static_cast<unsigned char>(text[0])) ||
                                           std::string_view("-+._").find(text[0]) != std::string_view::npos);
  return continues ? std::string_view() : *number;
}

class RequestReader {
 public:
  explicit RequestReader(std::string_view json) : json_(json) {}

  absl::StatusOr<std::string> Read(const Descriptor& type) {
    if (!ReadToken()) return Error();
    if (token_[0] != '{') {
      Unexpected();
      return Error();
    }
    open_.push_back({&type});
    while (!open_.empty()) {
      if (!ReadToken() || !ReadNext()) return Error();
    }
    return builder_.Finish();
  }

 private:
  struct OpenObject {
    const Descriptor* type;
    const FieldDescriptor* list = nullptr;  // set within the array of this field
    uint64_t seen_fields = 0;               // bits, by index
    uint64_t seen_oneofs = 0;
  };

  absl::Status Error() const { return absl::InvalidArgumentError(base::StrCat("proto: ", error_)); }
  bool Fail(std::string_view kind, size_t at, std::string_view text) {
    const std::string_view before = json_.substr(0, at);
    const size_t line_begin = before.rfind('\n') + 1;
    const std::string_view line = before.substr(line_begin);
    const auto column = std::count_if(line.begin(), line.end(), [](char c) { return (c & 0xc0) != 0x80; });
    const auto lines = std::count(before.begin(), before.end(), '\n');
    error_ = base::StrCat(kind, "(line ", lines + 1, ":", column + 1, "): ", text);
    return false;
  }
  bool Unexpected() { return Fail("syntax error ", token_at_, base::StrCat("unexpected token ", token_)); }
  bool Invalid(const FieldDescriptor& field) {
    return Fail(
        "", token_at_,
        base::StrCat("invalid value for ", field.type_name(), " field ", field.json_name(), ": ", token_));
  }

  // Sets token_ to the next bracket, string, number or word, and string_ to the text of a string.
  bool ReadToken() {
    at_ = json_.find_first_not_of(" \t\r\n,:", at_);  // the syntax has been checked
    token_at_ = at_;
    const char first = json_[at_];
    if (first == '"') return ReadString();
    if (std::string_view("{}[]").find(first) != std::string_view::npos) {
      ++at_;
    } else {
      at_ = std::min(json_.find_first_of(" \t\r\n,:]}", at_), json_.size());
    }
    token_ = json_.substr(token_at_, at_ - token_at_);
    return true;
  }

  bool ReadString() {
    size_t end = json_.find('"', at_ + 1);
    // An odd number of backslashes escapes a quote.
    while ((end - json_.find_last_not_of('\\', end - 1)) % 2 == 0) end = json_.find('"', end + 1);
    const std::string_view text = json_.substr(at_ + 1, end - at_ - 1);
    token_ = json_.substr(at_, end + 1 - at_);
    at_ = end + 1;
    if (!HasOnlyAscii(text) && !base::IsUtf8(text))
      return Fail("syntax error ", token_at_, "invalid UTF-8 in string");
    if (text.find('\\') == std::string_view::npos) {
      string_ = text;
      return true;
    }
    string_.clear();
    for (size_t i = 0; i < text.size(); ++i) {
      if (text[i] != '\\') {
        string_.push_back(text[i]);
        continue;
      }
      constexpr std::string_view kNames = "bfnrt";
      constexpr std::string_view kValues = "\b\f\n\r\t";
      const char name = text[++i];
      if (name == 'u') {
        if (!AppendCodePoint(text, &i)) return false;
      } else {
        const size_t known = kNames.find(name);
        string_.push_back(known == std::string_view::npos ? name : kValues[known]);
      }
    }
    return true;
  }

  // text[*i] is the 'u' of an escape. Moves to the escape's last character; a second escape may follow, for
  // the other half of a surrogate pair.
  bool AppendCodePoint(std::string_view text, size_t* i) {
    const auto unit = [&text](size_t at) {
      uint32_t value = 0;
      return absl::SimpleHexAtoi(base::ToAbsl(text.substr(at, 4)), &value) ? value : 0;
    };
    uint32_t code = unit(*i + 1);
    *i += 4;
    if (code >= 0xd800 && code < 0xe000) {
      const uint32_t low = text.substr(*i + 1, 2) == "\\u" ? unit(*i + 3) : 0;
      if (code >= 0xdc00 || low < 0xdc00 || low >= 0xe000) {
        std::string shown;
        // Go shows what follows in the request, whether it belongs to the string or not.
        AppendGoJsonString(&shown,
                           std::string_view(text.data() + *i + 1, json_.data() + json_.size()).substr(0, 6),
                           /*for_html=*/false);
        return Fail("syntax error ", token_at_, base::StrCat("invalid escape code ", shown, " in string"));
      }
      code = 0x10000 + ((code - 0xd800) << 10 | (low - 0xdc00));
      *i += 6;
    }
    const int more = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;  // bytes after the first
    constexpr unsigned char kLead[] = {0, 0xc0, 0xe0, 0xf0};
    string_.push_back(static_cast<char>(kLead[more] | code >> (6 * more)));
    for (int shift = 6 * (more - 1); shift >= 0; shift -= 6) {
      string_.push_back(static_cast<char>(0x80 | (code >> shift & 0x3f)));
    }
    return true;
  }

  // token_ is the next one within the innermost object.
  bool ReadNext() {
    OpenObject& object = open_.back();
    if (object.list != nullptr) {
      if (token_ != "]") return ReadValue(*object.list);
      if (object.list->is_packed()) builder_.Close();
      object.list = nullptr;
      return true;
    }
    if (token_ != "}") return ReadField(object);
    open_.pop_back();
    if (!open_.empty()) builder_.Close();
    return true;
  }

  // token_ is the field's name.
  bool ReadField(OpenObject& object) {
    const std::string_view name = token_;
    const size_t name_at = token_at_;
    const FieldDescriptor* field = FindField(*object.type);
    if (field == nullptr) return SkipValue();
    const uint64_t bit = uint64_t{1} << field->index();
    if ((object.seen_fields & bit) != 0) return Fail("", name_at, base::StrCat("duplicate field ", name));
    object.seen_fields |= bit;
    if (!ReadToken()) return false;
    if (token_ == "null") return true;
    if (field->is_repeated()) {
      if (token_ != "[") return Unexpected();
      object.list = field;
      if (field->is_packed()) builder_.Open(field->number());
      return true;
    }
    if (const auto* oneof = field->containing_oneof()) {
      const uint64_t oneof_bit = uint64_t{1} << oneof->index();
      if ((object.seen_oneofs & oneof_bit) != 0) {
        return Fail("", name_at,
                    base::StrCat("error parsing ", name, ", oneof ", oneof->full_name(), " is already set"));
      }
      object.seen_oneofs |= oneof_bit;
    }
    return ReadValue(*field);
  }

  // The field whose name is string_; its name for JSON comes first.
  const FieldDescriptor* FindField(const Descriptor& type) const {
    for (int i = 0; i < type.field_count(); ++i) {
      if (type.field(i)->json_name() == string_) return type.field(i);
    }
    return type.FindFieldByName(string_);
  }

  bool SkipValue() {
    size_t depth = 0;
    do {
      if (!ReadToken()) return false;
      if (token_ == "{" || token_ == "[") ++depth;
      if (token_ == "}" || token_ == "]") --depth;
    } while (depth > 0);
    return true;
  }

  // token_ is the value of the field, or of one element of it.
  bool ReadValue(const FieldDescriptor& field) {
    const auto number = static_cast<uint32_t>(field.number());
    switch (field.type()) {
      case FieldDescriptor::TYPE_MESSAGE:
        if (token_ != "{") return Unexpected();
        builder_.Open(field.number());
        open_.push_back({field.message_type()});
        return true;
      case FieldDescriptor::TYPE_STRING:
      case FieldDescriptor::TYPE_BYTES: {
        if (token_[0] != '"') return Invalid(field);
        if (field.type() == FieldDescriptor::TYPE_BYTES) {
          std::string decoded;
          if (!DecodeBase64(string_, &decoded)) return Invalid(field);
          string_ = std::move(decoded);
        }
        if (!string_.empty() || field.is_repeated() || field.has_presence()) {
          base::AppendBytesField(builder_.fields(), number, string_);
        }
        return true;
      }
      default: {
        uint64_t value = 0;
        bool ignored = false;
        if (!ReadNumber(field, &value, &ignored)) return Invalid(field);
        if (ignored) return true;
        if (field.is_packed()) {
          base::AppendVarint(builder_.fields(), value);
        } else if (value != 0 || field.is_repeated() || field.has_presence()) {
          base::AppendVarintField(builder_.fields(), number, value);
        }
        return true;
      }
    }
  }

  // The value of a field of a type that is encoded as a varint. *ignored: the name of an enum's value is not
  // known.
  bool ReadNumber(const FieldDescriptor& field, uint64_t* value, bool* ignored) const {
    if (field.type() == FieldDescriptor::TYPE_BOOL) {
      *value = token_ == "true" ? 1 : 0;
      return token_ == "true" || token_ == "false";
    }
    const bool is_string = token_[0] == '"';
    if (is_string && field.type() == FieldDescriptor::TYPE_ENUM) {
      const auto* known = field.enum_type()->FindValueByName(string_);
      *ignored = known == nullptr;
      if (known != nullptr) *value = static_cast<uint64_t>(int64_t{known->number()});
      return true;
    }
    const std::string_view text = is_string ? NumberIn(string_) : token_;
    Integer integer{};
    if (text.empty() || (text[0] != '-' && (text[0] < '0' || text[0] > '9')) ||
        !ParseInteger(text, &integer)) {
      return false;
    }
    const bool is_unsigned =
        field.type() == FieldDescriptor::TYPE_UINT64 || field.type() == FieldDescriptor::TYPE_UINT32;
    const bool is_long =
        field.type() == FieldDescriptor::TYPE_UINT64 || field.type() == FieldDescriptor::TYPE_INT64;
    *value = integer.negative ? 0 - integer.magnitude : integer.magnitude;
    if (is_unsigned) return !integer.negative && (is_long || integer.magnitude <= UINT32_MAX);
    const uint64_t largest = is_long ? INT64_MAX : INT32_MAX;
    return integer.magnitude <= largest + (integer.negative ? 1 : 0);
  }

  const std::string_view json_;
  size_t at_ = 0;
  std::string_view token_;  // as it was sent
  size_t token_at_ = 0;
  std::string string_;  // the text of the last token that was a string
  std::vector<OpenObject> open_;
  MessageBuilder builder_;
  std::string error_;
};

}  // namespace

absl::StatusOr<std::string> MessageFromJson(std::string_view json, const Descriptor& type) {
  return RequestReader(json).Read(type);
}

}  // namespace kvd::server
