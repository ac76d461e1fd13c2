#include "ca_rotation.h"

#include <algorithm>
#include <chrono>
#include <optional>

#include "base/strings.h"
#include "kvdpb/care.pb.h"
#include "net/startup/blocking_loop.h"
#include "server/bootstrap/member_tls.h"
#include "server/node/peers/peer_paths.h"

namespace kvd::utl {
namespace {

// Each stands before the certificate of that CA.
constexpr std::string_view kNextCa = "The next CA of a rotation:";
constexpr std::string_view kFormerCa = "The former CA of a rotation:";

constexpr std::string_view kCertificate = "CERTIFICATE";
constexpr std::string_view kPrivateKey = "PRIVATE KEY";

// Removes the first PEM block whose type ends with `type`, and returns it; empty if there is none.
std::string TakePemBlock(std::string& pem, std::string_view type) {
  const std::string tail = base::StrCat(type, "-----");
  const size_t first = pem.find(tail);
  const size_t second = first == std::string::npos ? first : pem.find(tail, first + tail.size());
  const size_t begin = pem.rfind("-----BEGIN", first);
  if (second == std::string::npos || begin == std::string::npos) return "";
  const size_t end = std::min(pem.find('\n', second), pem.size() - 1) + 1;
  std::string block = pem.substr(begin, end - begin);
  pem.erase(begin, end - begin);
  return block;
}

// Removes the line with `mark` and the certificate behind it, and returns that certificate. Nothing without the line.
std::optional<std::string> TakeMarked(std::string& pem, std::string_view mark) {
  const size_t at = pem.find(mark);
  if (at == std::string::npos) return std::nullopt;
  std::string rest = pem.substr(pem.find('\n', at) + 1);
  std::string certificate = TakePemBlock(rest, kCertificate);
  pem = pem.substr(0, at) + rest;
  return certificate;
}

// The first certificate and the first key sign. Further CAs that the operator has added stay. The keys come last, so that
// a member refuses a file that is cut off within the certificates.
RotationStep RotatePem(std::string& pem, std::string fresh) {
  if (!pem.ends_with('\n')) pem += '\n';
  const std::string key = TakePemBlock(pem, kPrivateKey);
  if (TakeMarked(pem, kFormerCa)) {
    pem += key;
    return RotationStep::kDropFormer;
  }
  if (const std::optional<std::string> next = TakeMarked(pem, kNextCa)) {
    const std::string next_key = TakePemBlock(pem, kPrivateKey);
    const std::string former = TakePemBlock(pem, kCertificate);
    pem = base::StrCat(*next, pem, kFormerCa, "\n", former, next_key);
    return RotationStep::kSignWithNext;
  }
  const std::string next_key = TakePemBlock(fresh, kPrivateKey);
  base::StrAppend(&pem, kNextCa, "\n", fresh, key, next_key);
  return RotationStep::kTrustNext;
}

// As ClusterFile::NameOfCas gives it. Empty for a member that does not tell it.
std::string CasOf(const net::PeerResponse& response) {
  kvdpb::Report report;
  if (response.status != 200 || !report.ParseFromString(response.body)) return "";
  const auto& settings = report.details().duties().settings();
  const auto file = std::ranges::find(settings, "cluster-file", &kvdpb::Duties::Setting::flag);
  return file == settings.end() ? "" : file->value();
}

}  // namespace

absl::StatusOr<RotationStep> RotateCas(server::ClusterFile& file, const server::ClusterFile& fresh) {
  const RotationStep step = RotatePem(file.peer_ca.pem, fresh.peer_ca.pem);
  absl::Status usable;
  if (RotatePem(file.client_ca.pem, fresh.client_ca.pem) != step)
    usable = absl::InvalidArgumentError("peer-ca and client-ca are at different steps");
  for (const net::Issuer* ca : {&file.peer_ca, &file.client_ca}) usable.Update(ca->Issue().status());
  if (usable.ok()) return step;
  return absl::InvalidArgumentError(
      base::StrCat("the cluster file is cut off or was edited during a rotation: ", usable.message(),
                   ". Copy the file of another member"));
}

absl::Status CheckMembersAccept(const server::ClusterFile& next, const server::Config& own,
                                const std::vector<server::Member>& members) {
  if (!own.peer_tls.issuer && !own.client_tls.issuer)
    return absl::FailedPreconditionError("this member has certificate files for both ports");
  const absl::StatusOr<std::shared_ptr<const net::TlsContext>> tls = server::PeerTls(own);
  if (!tls.ok()) return tls.status();
  net::BlockingLoop loop;
  net::PeerRequest request;
  request.path = server::peer_path::kProblems;
  const net::HttpCallOptions limits{.connect_timeout = std::chrono::seconds(5),
                                    .timeout = std::chrono::seconds(10)};
  std::string problems;
  for (const server::Member& member : members) {
    if (!member.IsStarted() || member.peer_urls.empty()) continue;
    const absl::StatusOr<net::PeerResponse> response =
        loop.Http(member.peer_urls.front(), request, limits, *tls);
    const std::string cas = response.ok() ? CasOf(*response) : "";
    // With the CAs of `next`, the member has this step already.
    if (cas == own.cas_of_file || cas == next.NameOfCas()) continue;
    base::StrAppend(&problems, "\n  ", member.name, ": ",
                    !response.ok() ? response.status().message()
                    : cas.empty()  ? "it reports no CAs, because it has no data or no cluster file"
                                   : "it runs with other CAs");
  }
  if (problems.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(base::StrCat(
      "nothing was written, because these members are down, or do not run with the CAs of this machine's "
      "cluster file:",
      problems, "\nGive all machines the file of the last step, and restart these members one at a time."));
}

std::string AdviceFor(RotationStep step) {
  constexpr char kRestart[] =
      "the file to each machine, and restart the members one at a time. Wait for `kvctl status` after "
      "each.\n";
  constexpr char kClients[] =
      "Then give each client new files with `kvutl client`, restart it, and run this command again.\n";
  switch (step) {
    case RotationStep::kTrustNext:
      return base::StrCat("Step 1 of 3: the members also trust new CAs.\nCopy ", kRestart, kClients);
    case RotationStep::kSignWithNext:
      return base::StrCat(
          "Step 2 of 3: the members sign with the new CAs. A client with files from before step 1 loses its "
          "access.\nCopy ",
          kRestart, kClients);
    case RotationStep::kDropFormer:
      break;
  }
  return base::StrCat(
      "Step 3 of 3: the members refuse the old CAs. A client with files from before step 2 loses its "
      "access.\nCopy ",
      kRestart,
      "After the last restart, it must name no difference in --cluster-file. Keep a copy of the file in a "
      "safe place.\n");
}

}  // namespace kvd::utl
