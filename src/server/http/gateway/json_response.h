// Translates encoded protobuf messages into JSON, as etcd's gateway does with Go's protojson: fields under their
// names in the proto file, 64-bit integers as strings, bytes as base64, enums by name, fields with the default
// value left out.
//
// A message can come in pieces, and its text comes in pieces too: an answer of a gigabyte needs no memory for
// the whole.
//
// Thread-safety: thread-compatible.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace google::protobuf {
class Descriptor;
class FieldDescriptor;
}  // namespace google::protobuf

namespace kvd::server {

// True if the translation knows all types of fields in `type` and its nested messages, and if their numbers are in
// the order of their declaration, which is the order in JSON. Only responses may have doubles.
enum class Direction { kRequest, kResponse };
bool HasJsonForm(const google::protobuf::Descriptor& type, Direction direction);

class JsonEncoder {
 public:
  // `for_html`: strings have escapes for HTML, as in etcd's streams. REQUIRES: HasJsonForm(type, kResponse)
  JsonEncoder(const google::protobuf::Descriptor& type, bool for_html) : type_(type), for_html_(for_html) {}

  // Begins a message of `size` bytes. After that, Add has to be called until done().
  void Begin(uint64_t size);
  // Removes bytes of the message from the front of *bytes, and appends the text that they stand for. False if
  // they are no message of this type.
  bool Add(std::string_view* bytes, std::string* json);
  // True if the text of the message is complete.
  bool done() const { return open_.empty(); }

 private:
  // A message whose end has not come.
  struct OpenMessage {
    const google::protobuf::Descriptor* type;
    uint64_t end;                                             // in the bytes of the outermost message
    bool has_fields = false;                                  // that were written
    const google::protobuf::FieldDescriptor* list = nullptr;  // whose array is open
  };

  void CloseMessages(std::string* json);
  bool ReadNumber(std::string_view* bytes);
  void BeginFixed(uint64_t bytes, std::string* json);
  bool AddField(std::string* json);
  void AddName(const google::protobuf::FieldDescriptor& field, std::string* json);
  void AddNumber(const google::protobuf::FieldDescriptor& field, std::string* json);
  void AddContent(std::string_view* bytes, std::string* json);

  const google::protobuf::Descriptor& type_;
  const bool for_html_;
  std::vector<OpenMessage> open_;
  uint64_t position_ = 0;

  // The next field: first its tag is read, then its value or length.
  uint64_t number_ = 0;
  int number_bits_ = 0;
  uint64_t tag_ = 0;
  bool have_tag_ = false;
  // A list of numbers that have one tag and length together. Null outside of one.
  const google::protobuf::FieldDescriptor* packed_ = nullptr;
  uint64_t packed_end_ = 0;

  // The content of a field of type string, bytes or double, or of an unknown field.
  enum class Content { kString, kBytes, kDouble, kUnknown } content_ = Content::kUnknown;
  uint64_t content_left_ = 0;
  // The start of a string or a double; or one or two bytes, which are not enough for base64.
  std::string held_;
};

}  // namespace kvd::server
