#include "storage/image/image_pages.h"

#include <deque>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/strings.h"
#include "storage/image/page.h"

namespace kvd::storage::image {
namespace {

constexpr uint64_t kPageSize = 4096;
// Branch pages are not filled completely, so that later puts by etcd do not split each of them.
constexpr size_t kFullBytes = kPageSize * 9 / 10;
constexpr uint64_t kFreelistId = 2;
constexpr uint64_t kFirstDataId = 3;

static_assert(ImagePages::kHeadBytes == kFirstDataId * kPageSize);

// Numbers the pages, and keeps them until they are taken.
class PageSink {
 public:
  // Returns the page's number.
  uint64_t Add(const PageBuilder& page) {
    const uint64_t id = next_id_;
    next_id_ += page.AppendTo(ready_, id, kPageSize);
    return id;
  }
  std::string& ready() { return ready_; }
  // The two meta pages and the empty freelist, which precede the data.
  std::string Head(uint64_t root) const {
    std::string head;
    for (uint64_t id : {0, 1}) {
      AppendPageHeader(head, {id, kMetaPage, 0, 0});
      AppendMeta(head, {kPageSize, root, kFreelistId, next_id_, id});
      head.resize((id + 1) * kPageSize, '\0');
    }
    AppendPageHeader(head, {kFreelistId, kFreelistPage, 0, 0});
    head.resize(kFirstDataId * kPageSize, '\0');
    return head;
  }
  uint64_t size_bytes() const { return next_id_ * kPageSize; }

 private:
  std::string ready_;
  uint64_t next_id_ = kFirstDataId;
};

// Builds one B+ tree from its leaves upwards.
class TreeBuilder {
 public:
  explicit TreeBuilder(PageSink& sink) : sink_(sink) {}

  void Add(uint32_t flags, std::string_view key, std::string_view value) {
    const size_t more = kElementBytes + key.size() + value.size();
    // A leaf takes further pages until at most a tenth of them is unused.
    const size_t size = (leaf_.bytes() + kPageSize - 1) / kPageSize * kPageSize;
    if (leaf_.bytes() + more > size && leaf_.bytes() >= size / 10 * 9) EmitLeaf();
    leaf_.AddLeaf(flags, key, value);
  }
  // Returns the number of the root page. The last call.
  uint64_t Finish();

 private:
  // One level of branch pages. The last full page is written one page later, because the level's last page
  // may have only one child, and then takes a second one from it.
  struct Level {
    PageBuilder held{false};
    PageBuilder filling{false};
    bool emitted = false;
  };

  void EmitLeaf() {
    const uint64_t id = sink_.Add(leaf_);
    AddChild(0, leaf_.empty() ? std::string_view() : leaf_.first_key(), id);
    leaf_.Clear();
  }
  void AddChild(size_t depth, std::string_view first_key, uint64_t id);
  void EmitBranch(size_t depth, PageBuilder& page) {
    if (page.empty()) return;
    levels_[depth].emitted = true;
    const uint64_t id = sink_.Add(page);
    AddChild(depth + 1, page.first_key(), id);
    page.Clear();
  }

  PageSink& sink_;
  PageBuilder leaf_{true};
  std::deque<Level> levels_;  // [0] is the level above the leaves. A deque, so that references stay valid
};

void TreeBuilder::AddChild(size_t depth, std::string_view first_key, uint64_t id) {
  if (depth == levels_.size()) levels_.emplace_back();
  Level& level = levels_[depth];
  const size_t more = kElementBytes + first_key.size();
  if (level.filling.count() > 1 && level.filling.bytes() + more > kFullBytes) {
    EmitBranch(depth, level.held);
    std::swap(level.held, level.filling);
  }
  level.filling.AddBranch(first_key, id);
}

uint64_t TreeBuilder::Finish() {
  if (!leaf_.empty() || levels_.empty()) EmitLeaf();
  for (size_t depth = 0;; ++depth) {
    Level& level = levels_[depth];
    if (!level.emitted && level.held.empty() && level.filling.count() == 1) return level.filling.last_child();
    if (level.filling.count() == 1 && level.held.count() > 2) level.filling.TakeLastOf(level.held);
    EmitBranch(depth, level.held);
    EmitBranch(depth, level.filling);
  }
}

absl::Status CheckNext(std::string_view what, std::string_view key, bool first, std::string_view previous) {
  if (key.empty()) return absl::InvalidArgumentError(base::StrCat("an empty ", what));
  if (key.size() > kMaxKeyBytes) {
    return absl::InvalidArgumentError(base::StrCat("a ", what, " of ", key.size(), " bytes"));
  }
  if (!first && key <= previous)
    return absl::InvalidArgumentError(base::StrCat("a ", what, " that does not ascend"));
  return absl::OkStatus();
}

}  // namespace

class ImagePages::Impl {
 public:
  absl::Status BeginBucket(std::string_view name) {
    if (absl::Status s = CheckNext("bucket name", name, !bucket_ && bucket_name_.empty(), bucket_name_);
        !s.ok()) {
      return s;
    }
    EndBucket();
    bucket_.emplace(sink_);
    bucket_name_ = std::string(name);
    key_.clear();
    return absl::OkStatus();
  }

  absl::Status Put(std::string_view key, std::string_view value) {
    KVD_CHECK(bucket_.has_value(), "a key belongs to a bucket");
    if (absl::Status s = CheckNext("key", key, key_.empty(), key_); !s.ok()) return s;
    if (value.size() > kMaxValueBytes) {
      return absl::InvalidArgumentError(base::StrCat("a value of ", value.size(), " bytes"));
    }
    bucket_->Add(0, key, value);
    key_ = key;
    return absl::OkStatus();
  }

  void Finish() {
    EndBucket();
    root_page_ = root_.Finish();
  }

  std::string& ready() { return sink_.ready(); }
  std::string Head() const {
    KVD_CHECK(root_page_.has_value(), "the head is known after the last page");
    return sink_.Head(*root_page_);
  }
  uint64_t size_bytes() const { return sink_.size_bytes(); }

 private:
  void EndBucket() {
    if (!bucket_) return;
    root_.Add(kBucketElement, bucket_name_, EncodeBucketHeader({bucket_->Finish(), 0}));
    bucket_.reset();
  }

  PageSink sink_;
  TreeBuilder root_{sink_};
  std::optional<uint64_t> root_page_;  // after Finish
  std::optional<TreeBuilder> bucket_;
  std::string bucket_name_;
  std::string key_;  // the last key of the bucket
};

ImagePages::ImagePages() : impl_(std::make_unique<Impl>()) {}
ImagePages::~ImagePages() = default;
absl::Status ImagePages::BeginBucket(std::string_view name) {
  return impl_->BeginBucket(name);
}
absl::Status ImagePages::Put(std::string_view key, std::string_view value) {
  return impl_->Put(key, value);
}
void ImagePages::Finish() {
  impl_->Finish();
}
size_t ImagePages::ready_bytes() const {
  return impl_->ready().size();
}
std::string ImagePages::Take() {
  std::string pages = std::exchange(impl_->ready(), {});
  impl_->ready().reserve(pages.size() + pages.size() / 8);  // or it is copied as it grows
  return pages;
}
std::string ImagePages::Head() const {
  return impl_->Head();
}
uint64_t ImagePages::size_bytes() const {
  return impl_->size_bytes();
}

}  // namespace kvd::storage::image
