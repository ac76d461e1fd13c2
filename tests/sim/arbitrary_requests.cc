#include "arbitrary_requests.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/message.h>

#include <algorithm>
#include <cstdint>
#include <limits>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "etcdserverpb/rpc.pb.h"
#include "server/replica/apply_level.h"
#include "server/requests/wire_codec.h"

namespace kvd::sim {
namespace {

namespace pb = google::protobuf;

constexpr int kMostMessages = 600;  // in one request

const pb::MethodDescriptor* FindMethod(std::string_view path) {
  std::string name(path.substr(1));
  std::replace(name.begin(), name.end(), '/', '.');
  return pb::DescriptorPool::generated_pool()->FindMethodByName(name);
}

std::unique_ptr<pb::Message> NewMessage(const pb::Descriptor* type) {
  return std::unique_ptr<pb::Message>(pb::MessageFactory::generated_factory()->GetPrototype(type)->New());
}

// TxnRequest{success = 2: [RequestOp{request_txn = 4: ...}]}, `levels` times.
std::string Nest(std::string txn, int levels) {
  for (int i = 0; i < levels; ++i) {
    std::string operation;
    server::AppendBytesField(operation, 4, txn);
    txn.clear();
    server::AppendBytesField(txn, 2, operation);
  }
  return txn;
}

template <typename T>
bool Contains(const std::vector<T>& list, T value) {
  return std::find(list.begin(), list.end(), value) != list.end();
}

}  // namespace

std::string ArbitraryRequests::Make(std::string_view method, const Known& known) {
  const pb::MethodDescriptor* descriptor = FindMethod(method);
  if (descriptor == nullptr) return ExtremeText(true);
  known_ = &known;
  messages_left_ = kMostMessages;
  const std::unique_ptr<pb::Message> request = NewMessage(descriptor->input_type());
  Fill(request.get(), 0);
  std::string bytes = request->SerializeAsString();
  if (method.ends_with("KV/Txn") && random_.Chance(0.03)) {
    bytes = Nest(std::move(bytes), One({5, 64, 127, 128, 129, 399, 400, 401, 1500}));
  }
  if (random_.Chance(0.03)) Damage(&bytes);
  return Harmless(method, std::move(bytes));
}

bool ArbitraryRequests::IsResponse(std::string_view method, const std::string& bytes) {
  const pb::MethodDescriptor* descriptor = FindMethod(method);
  if (descriptor == nullptr) return true;
  // Answers to nested transactions are as deep as these. etcd's clients accept 10,000 levels.
  pb::io::CodedInputStream input(reinterpret_cast<const uint8_t*>(bytes.data()),
                                 static_cast<int>(bytes.size()));
  input.SetRecursionLimit(10'000);
  return NewMessage(descriptor->output_type())->ParseFromCodedStream(&input) && input.ConsumedEntireMessage();
}

// Changes a request with which a client would rightly make the cluster useless.
std::string ArbitraryRequests::Harmless(std::string_view method, std::string bytes) const {
  if (method.ends_with("Auth/UserAdd") || method.ends_with("Auth/UserChangePassword")) {
    // The first two fields of both requests are the name and the password.
    etcdserverpb::AuthUserAddRequest request;
    if (request.ParseFromString(bytes) && request.name() != kRoot) return bytes;
    request.Clear();
    request.set_name(std::string(kRoot));
    request.set_password(std::string(kRootPassword));
    return request.SerializeAsString();
  }
  if (method.ends_with("Cluster/MemberAdd")) {
    etcdserverpb::MemberAddRequest request;
    if (!request.ParseFromString(bytes)) return bytes;
    request.set_islearner(true);
    return request.SerializeAsString();
  }
  if (method.ends_with("Cluster/MemberRemove")) {
    etcdserverpb::MemberRemoveRequest request;
    if (request.ParseFromString(bytes) && Contains<uint64_t>(known_->needed, request.id())) return {};
  }
  return bytes;
}

void ArbitraryRequests::Fill(pb::Message* message, int depth) {
  if (--messages_left_ < 0) return;
  const pb::Descriptor& type = *message->GetDescriptor();
  for (int i = 0; i < type.real_oneof_decl_count(); ++i) {
    const pb::OneofDescriptor& choice = *type.oneof_decl(i);
    const auto fields = static_cast<uint64_t>(choice.field_count());
    if (!random_.Chance(0.03)) Set(message, *choice.field(static_cast<int>(random_.Below(fields))), depth);
  }
  for (int i = 0; i < type.field_count(); ++i) {
    const Field& field = *type.field(i);
    if (field.real_containing_oneof() == nullptr && random_.Chance(ChanceOf(field)))
      Set(message, field, depth);
  }
}

double ArbitraryRequests::ChanceOf(const Field& field) const {
  if (field.cpp_type() == Field::CPPTYPE_STRING) return field.name() == "range_end" ? 0.4 : 0.97;
  if (field.cpp_type() == Field::CPPTYPE_MESSAGE) return 0.9;
  if (field.name() == "ID" || field.name() == "TTL") return 0.95;
  return 0.25;
}

void ArbitraryRequests::Set(pb::Message* message, const Field& field, int depth) {
  if (!field.is_repeated()) return SetOne(message, field, depth);
  uint64_t count = random_.Below(3);
  if (field.cpp_type() == Field::CPPTYPE_STRING && random_.Chance(0.8)) count = 1;
  if (depth == 0 && random_.Chance(0.02)) count = One<uint64_t>({127, 128, 129, 300});
  for (; count > 0; --count) SetOne(message, field, depth);
}

void ArbitraryRequests::SetOne(pb::Message* message, const Field& field, int depth) {
  const pb::Reflection& reflection = *message->GetReflection();
  const bool add = field.is_repeated();
  switch (field.cpp_type()) {
    case Field::CPPTYPE_STRING:
      return add ? reflection.AddString(message, &field, Text(field))
                 : reflection.SetString(message, &field, Text(field));
    case Field::CPPTYPE_INT64:
      return add ? reflection.AddInt64(message, &field, Number(field))
                 : reflection.SetInt64(message, &field, Number(field));
    case Field::CPPTYPE_UINT64:
      return add ? reflection.AddUInt64(message, &field, static_cast<uint64_t>(Number(field)))
                 : reflection.SetUInt64(message, &field, static_cast<uint64_t>(Number(field)));
    case Field::CPPTYPE_BOOL:
      // A confirmed failover ends the member, so only the simulated operator sends one.
      return reflection.SetBool(message, &field, random_.Chance(0.7) && field.name() != "confirmed");
    case Field::CPPTYPE_ENUM:
      return add ? reflection.AddEnumValue(message, &field, EnumValue(field))
                 : reflection.SetEnumValue(message, &field, EnumValue(field));
    case Field::CPPTYPE_MESSAGE:
      return Fill(add ? reflection.AddMessage(message, &field) : reflection.MutableMessage(message, &field),
                  depth + 1);
    default:
      return;  // requests have no other fields
  }
}

std::string ArbitraryRequests::Key() {
  return absl::StrCat("k", random_.Below(10));
}

std::string ArbitraryRequests::Text(const Field& field) {
  if (random_.Chance(0.05)) return ExtremeText(field.type() == Field::TYPE_BYTES);
  const std::string_view name = field.name();
  const std::string_view type = field.containing_type()->name();
  if (name == "key") return Key();
  if (name == "range_end")
    return random_.Chance(0.3) ? std::string(1, '\0') : One<std::string>({"l", "", Key()});
  if (name == "password") return std::string(One({kRootPassword, kRootPassword, std::string_view("other")}));
  if (name == "hashedPassword") return One<std::string>({"", "", "eA==", "?"});
  if (name == "version") return One<std::string>({"3.6", "3.6.0", "3.7", "3.8.0", "new"});
  if (name == "peerURLs") {
    return One<std::string>({absl::StrCat("http://10.0.0.", random_.Below(5), ":2380"), "https://host:2380",
                             "unix://socket:1", "http://host", "host:2380"});
  }
  if (type.starts_with("Auth")) {
    const bool is_role = name == "role" || type.starts_with("AuthRole");
    return One<std::string>({std::string(kRoot), is_role ? "r1" : "u1", is_role ? "r2" : "u2"});
  }
  if (name == "name") return One<std::string>({"n1", "n2"});
  return absl::StrCat("v", random_.Below(1000));
}

std::string ArbitraryRequests::ExtremeText(bool may_be_binary) {
  if (random_.Chance(0.005)) return std::string(1'600'000, 'x');
  if (may_be_binary && random_.Chance(0.4)) {
    return One<std::string>({std::string(1, '\xff'), std::string(40, '\xff'), std::string("\x80\0", 2)});
  }
  return One<std::string>({"", std::string(1, '\0'), std::string(3, '\0'), std::string(32768, 'n'),
                           std::string(32769, 'n'), std::string(70'000, 'n'), "\"\\\n{}", "/", "\xc3\xa9"});
}

int64_t ArbitraryRequests::Number(const Field& field) {
  if (random_.Chance(0.06)) {
    return One<int64_t>({std::numeric_limits<int64_t>::min(), std::numeric_limits<int64_t>::max(), -1, 0,
                         int64_t{1} << 32, 9'000'000'000, 9'000'000'001, server::LeaseOfApplyLevel(1)});
  }
  const std::string_view name = field.name();
  const bool is_id = name == "ID" || name == "lease";
  if (is_id && field.cpp_type() == Field::CPPTYPE_INT64) {
    if (!known_->leases.empty() && random_.Chance(0.3)) {
      return known_->leases[random_.Below(known_->leases.size())];
    }
    return static_cast<int64_t>(random_.Below(10));
  }
  if (field.cpp_type() == Field::CPPTYPE_UINT64) {
    if (known_->members.empty() || random_.Chance(0.1)) return 7;
    return static_cast<int64_t>(known_->members[random_.Below(known_->members.size())]);
  }
  if (name.find("rev") != std::string::npos) {
    const auto newest = static_cast<uint64_t>(known_->revision);
    return static_cast<int64_t>(random_.Between(newest - std::min<uint64_t>(newest, 20), newest + 2));
  }
  return static_cast<int64_t>(random_.Below(5));
}

int ArbitraryRequests::EnumValue(const Field& field) {
  if (random_.Chance(0.06)) {
    return One({-1, 3, 99, std::numeric_limits<int>::min(), std::numeric_limits<int>::max()});
  }
  const pb::EnumDescriptor& type = *field.enum_type();
  return type.value(static_cast<int>(random_.Below(static_cast<uint64_t>(type.value_count()))))->number();
}

void ArbitraryRequests::Damage(std::string* bytes) {
  switch (random_.Below(4)) {
    case 0:
      return bytes->resize(random_.Below(bytes->size() + 1));
    case 1:
      if (!bytes->empty()) (*bytes)[random_.Below(bytes->size())] ^= static_cast<char>(1 << random_.Below(8));
      return;
    case 2:  // every field occurs twice
      return void(*bytes += std::string(*bytes));
    default:  // a field that no version knows
      return server::AppendBytesField(*bytes, 1234, "x");
  }
}

}  // namespace kvd::sim
