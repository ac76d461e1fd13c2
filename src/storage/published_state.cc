#include "storage/published_state.h"

namespace kvd::storage {

StoreError CheckRevision(int64_t revision, int64_t current, int64_t compact) {
  if (revision > current) return StoreError::kFutureRevision;
  if (revision > 0 && revision < compact) return StoreError::kCompacted;
  return StoreError::kNone;
}

std::optional<View> PublishedState::Frozen::MakeView(int64_t revision, StoreError* error) const {
  View view;
  view.current = state_.revision();
  view.compact = state_.compact_revision();
  *error = CheckRevision(revision, view.current, view.compact);
  if (*error != StoreError::kNone) return std::nullopt;
  view.latest = revision <= 0 || revision == view.current;
  view.read_revision = view.latest ? view.current : revision;
  view.pin = state_.pins_.Add(view.read_revision);
  return view;
}

AppliedState PublishedState::applied() const {
  base::MutexLock lock(applied_mu_);
  return applied_;
}

std::string PublishedState::conf_state() const {
  base::MutexLock lock(applied_mu_);
  return conf_state_;
}

void PublishedState::Publish(const MetaState& state, const std::string* conf_state,
                             absl::FunctionRef<void()> with) {
  base::WriterLock publication(publication_mu_);
  with();
  revision_.store(state.revision, std::memory_order_release);
  compact_revision_.store(state.compact_revision, std::memory_order_release);
  base::MutexLock lock(applied_mu_);
  applied_ = {state.applied_index, state.applied_term};
  if (conf_state != nullptr) conf_state_ = *conf_state;
}

}  // namespace kvd::storage
