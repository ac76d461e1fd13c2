#include "kubernetes/exact_json.h"

#include <utility>
#include <vector>

namespace kvd::ctl::k8s {
namespace {

class ExactJsonBuilder final : public base::Json::json_sax_t {
 public:
  explicit ExactJsonBuilder(base::Json& root) : next_(&root) {}

  bool null() override { return Add(nullptr); }
  bool boolean(bool value) override { return Add(value); }
  bool number_integer(number_integer_t value) override { return Add(value); }
  bool number_unsigned(number_unsigned_t value) override { return Add(value); }
  bool number_float(number_float_t, const string_t& text) override {
    return Add(base::Json::binary(binary_t::container_type(text.begin(), text.end())));
  }
  bool string(string_t& value) override { return Add(std::move(value)); }
  bool binary(binary_t&) override { return false; }
  bool start_object(size_t) override { return Add(base::Json::object()); }
  bool start_array(size_t) override { return Add(base::Json::array()); }
  bool key(string_t& name) override {
    next_ = &(*open_.back())[name];
    return true;
  }
  bool end_object() override { return end_array(); }
  bool end_array() override {
    open_.pop_back();
    return true;
  }
  bool parse_error(size_t, const std::string&, const base::Json::exception&) override { return false; }

 private:
  bool Add(base::Json value) {
    if (!open_.empty() && open_.back()->is_array()) next_ = &open_.back()->emplace_back();
    *next_ = std::move(value);
    if (next_->is_structured()) open_.push_back(next_);
    return true;
  }

  base::Json* next_;               // gets the next value, unless that is in an array
  std::vector<base::Json*> open_;  // only the last one grows, so that none of them moves
};

}  // namespace

std::optional<base::Json> ParseExactJson(std::string_view text) {
  base::Json root;
  ExactJsonBuilder builder(root);
  if (!base::Json::sax_parse(text.begin(), text.end(), &builder)) return std::nullopt;
  return std::optional<base::Json>(std::in_place, std::move(root));
}

std::string TextOfLiteral(const base::Json& literal) {
  if (!literal.is_binary()) return literal.dump();
  return {literal.get_binary().begin(), literal.get_binary().end()};
}

}  // namespace kvd::ctl::k8s
