// init, cluster-file, client.
#include <filesystem>
#include <fstream>
#include <map>

#include "absl/time/clock.h"
#include "base/file_system.h"
#include "base/io_error.h"
#include "base/log.h"
#include "base/output_path.h"
#include "base/random.h"
#include "base/strings.h"
#include "base/url_parts.h"
#include "base/user_file.h"
#include "ca_rotation.h"
#include "client_files.h"
#include "command.h"
#include "local_member.h"
#include "new_member.h"
#include "server/archive/target.h"
#include "server/config/cluster_file.h"
#include "server/config/config.h"
#include "server/config/own_place.h"

namespace kvd::utl {
namespace {

using server::ClusterFile;

absl::Status MakeCas(ClusterFile& file) {
  for (const auto& [ca, label] :
       {std::pair(&file.peer_ca, "peer-ca"), std::pair(&file.client_ca, "client-ca")}) {
    const absl::StatusOr<std::string> pem =
        net::MakeCa(base::StrCat("kvd ", label, " ", base::HexId(base::SystemSeed())));
    if (!pem.ok()) return pem.status();
    ca->label = label;
    ca->pem = *pem;
  }
  return absl::OkStatus();
}

Node ListedMembers(const ClusterFile& file) {
  Node members = Node::List("members");
  for (const auto& [name, at] : file.members)
    members.Add(Node::Map("", {Node::Text("name", name), Node::Text("clientUrl", at.ClientUrl()),
                               Node::Text("peerUrl", at.PeerUrl())}));
  return members;
}

class InitCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("output", &path_, "the file to write; it must not exist", 'o');
    flags.String("backup-to", &archive_, "the URL of the archive, as for kvd's --backup-to");
    flags.Duration("certificate-lifetime", &lifetime_,
                   "lifetime of the certificates that members sign and renew for themselves");
  }

  Exit Run(const GlobalOptions&, Streams streams, const std::vector<std::string>& args) override {
    if (args.empty()) return Fail(ctl::kExitBadArgs, "init needs NAME=ADDRESS for each member");
    ClusterFile file;
    if (Exit wrong = AddMembers(args, file); !wrong.ok()) return wrong;
    if (const absl::Status written = Write(file); !written.ok()) return FailedWith(written);
    if (args.size() % 2 == 0)
      streams.err << "Warning: " << args.size() << " members survive no more failures than "
                  << args.size() - 1 << ".\n";
    streams.output->Set({Node::Text("file", path_), ListedMembers(file)});
    streams.out << "Wrote " << path_
                << ". It has the private keys of the cluster's CAs: keep it secret, and keep a copy.\n"
                << "Copy it to " << server::kUsualClusterFile
                << " on each machine, and start the service kvd there.\n";
    std::error_code unknown;
    if (std::filesystem::exists(server::kUsualClusterFile, unknown) &&
        !std::filesystem::equivalent(path_, server::kUsualClusterFile, unknown)) {
      streams.err
          << "Warning: " << server::kUsualClusterFile
          << " of this machine belongs to another cluster. Do not replace it while you need that cluster.\n";
    }
    return Success();
  }

 private:
  absl::Status Write(ClusterFile& file) const {
    base::FileSystem& fs = base::PosixFileSystem();
    if (fs.Exists(path_).value_or(false))
      return absl::AlreadyExistsError(path_ + " exists; a cluster that uses it would not accept a new one");
    file.token = base::HexId(base::SystemSeed());
    // An API server compacts what is older than 5 minutes, so this removes nothing that it still expects.
    file.settings["auto-compaction-retention"] = "1h";
    if (!archive_.empty()) {
      server::archive::TargetOptions any_user;  // only the members need credentials
      any_user.s3.access_key_id = any_user.s3.secret_access_key = "unused";
      if (absl::Status valid = server::archive::OpenTarget(archive_, fs, any_user).status(); !valid.ok())
        return valid;
      file.settings["backup-to"] = archive_;
    }
    file.peer_ca.lifetime = file.client_ca.lifetime = absl::ToChronoSeconds(lifetime_);
    if (absl::Status made = MakeCas(file); !made.ok()) return made;
    const absl::StatusOr<std::string> target = base::FileToReplace(path_);
    if (!target.ok()) return target.status();
    if (absl::Status written = base::WriteFileAtomically(fs, *target, file.Text()); !written.ok())
      return written;
    const server::ParseResult member =
        server::ParseCommandLine({"--cluster-file=" + path_, "--name=" + file.members.begin()->first}, {});
    if (member.problems.empty()) return absl::OkStatus();
    fs.Remove(*target).IgnoreError();
    return absl::InvalidArgumentError(member.problems.front().message);
  }

  std::string path_ = "cluster.yaml";
  std::string archive_;
  absl::Duration lifetime_ = absl::Hours(24 * 90);
};

class ClusterFileCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("cluster-file", &path_, "the file of this machine");
    flags.String("name", &name_, "the member whose data to read, if this machine has several");
    flags.String("data-dir", &data_dir_, "that member's data directory, if its settings do not name it");
    flags.String("output", &output_, "the file to write or replace; standard output if there is none", 'o');
    flags.Bool("new-cas", &new_cas_, "replace both CAs, so that no certificate of the old ones is accepted");
    flags.Bool("rotate-cas", &rotate_cas_,
               "write the next of three steps that replace both CAs without an outage");
  }

  Exit Run(const GlobalOptions&, Streams streams, const std::vector<std::string>& args) override {
    if (output_ == "-") output_.clear();
    if (new_cas_ && rotate_cas_)
      return Fail(ctl::kExitBadArgs, "--new-cas and --rotate-cas exclude each other");
    ClusterFile added;
    if (Exit wrong = AddMembers(args, added); !wrong.ok()) return wrong;
    absl::StatusOr<ClusterFile> file = ClusterFile::Read(path_);
    if (!file.ok()) return FailedWith(file.status());
    const absl::StatusOr<server::Config> own = OwnMember();
    if (!own.ok()) return FailedWith(own.status());
    const absl::StatusOr<ClusterFile::Members> members = VotersWith(*own, added.members);
    absl::Status status = members.ok() ? file->ListInstead(*members) : members.status();
    RotationStep step = RotationStep::kTrustNext;
    if (status.ok() && new_cas_) status = MakeCas(*file);
    if (status.ok() && rotate_cas_) status = Rotate(*own, *file, &step);
    if (status.ok() && !output_.empty()) status = Write(file->Text());
    if (!status.ok()) return FailedWith(status);
    streams.output->Set({output_.empty() ? Node::Text("text", file->Text()) : Node::Text("file", output_),
                         ListedMembers(*file)});
    if (output_.empty()) streams.out << file->Text();
    if (rotate_cas_) {
      streams.output->SetOne(Node::Number("rotationStep", static_cast<int>(step)));
      streams.err << AdviceFor(step);  // stdout may have the file
    }
    return Success();
  }

 private:
  absl::StatusOr<server::Config> OwnMember() const {
    std::map<std::string, std::string> overrides;
    if (!name_.empty()) overrides["ETCD_NAME"] = name_;
    if (!data_dir_.empty()) overrides["ETCD_DATA_DIR"] = data_dir_;
    absl::StatusOr<server::Config> member = ctl::LocalMember(path_, overrides);
    if (member.ok()) return member;
    return absl::FailedPreconditionError(
        base::StrCat("cannot find the data of a member on this machine: ", member.status().message()));
  }

  static absl::Status Rotate(const server::Config& own, ClusterFile& file, RotationStep* step) {
    ClusterFile fresh;
    if (absl::Status made = MakeCas(fresh); !made.ok()) return made;
    const absl::StatusOr<RotationStep> next = RotateCas(file, fresh);
    if (!next.ok()) return next.status();
    *step = *next;
    return CheckMembersAccept(file, own, ctl::TodaysMembers(own));
  }

  static absl::StatusOr<ClusterFile::Members> VotersWith(const server::Config& own,
                                                         const ClusterFile::Members& added) {
    // The data show a removal a moment after its command has returned.
    constexpr int kAttempts = 10;
    absl::Status taken;
    for (int attempt = 0; attempt < kAttempts; ++attempt, absl::SleepFor(absl::Milliseconds(300))) {
      ClusterFile list;
      list.members = server::AddressesOfVoters(ctl::TodaysMembers(own));
      if (list.members.empty())
        return absl::FailedPreconditionError(
            base::StrCat("this machine has no data of a member in ", own.data_dir,
                         ", so it does not know the current members; run the command on a member's machine, "
                         "or pass --data-dir"));
      taken = absl::OkStatus();
      for (const auto& entry : added) {
        // The new machine replaces a member at its address.
        std::erase_if(list.members, [&entry](const auto& voter) { return voter.second == entry.second; });
        const std::string url = entry.second.ClientUrl();
        taken.Update(list.AddMember(entry.first, std::string(base::UrlParts(url).authority)));
      }
      if (taken.ok()) return list.members;
    }
    return absl::FailedPreconditionError(
        base::StrCat(taken.message(), "; choose another one, or remove that member first"));
  }

  absl::Status Write(const std::string& text) const {
    if (base::IsStream(output_)) {
      std::ofstream stream(output_);
      return stream << text << std::flush ? absl::OkStatus() : base::IoError("write " + output_, errno);
    }
    // The file has the keys of the CAs, and a member refuses it if all users can read it.
    if (std::error_code missing; std::filesystem::is_regular_file(output_, missing))
      std::filesystem::permissions(output_, std::filesystem::perms::others_all,
                                   std::filesystem::perm_options::remove, missing);
    return ctl::ReplaceFiles({{output_, text}});
  }

  std::string path_ = server::kUsualClusterFile;
  std::string output_, name_, data_dir_;
  bool new_cas_ = false;
  bool rotate_cas_ = false;
};

class ClientCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("cluster-file", &path_, "the file of `kvutl init`");
    flags.String("output", &directory_, "the directory for the three files", 'o');
    flags.Duration("lifetime", &lifetime_, "lifetime of the certificate");
  }

  Exit Run(const GlobalOptions&, Streams streams, const std::vector<std::string>& args) override {
    if (args.size() != 1 || args[0].find('/') != std::string::npos)
      return Fail(ctl::kExitBadArgs, "client needs one name, without a slash");
    if (lifetime_ < absl::Seconds(1)) return Fail(ctl::kExitBadArgs, "--lifetime must be at least 1s");
    absl::StatusOr<ClusterFile> file = ClusterFile::Read(path_);
    if (!file.ok()) return FailedWith(file.status());
    const absl::StatusOr<ctl::ClientFiles> files =
        ctl::IssueClientFiles(file->client_ca, args[0], lifetime_, directory_);
    if (!files.ok()) return FailedWith(files.status());
    const std::vector<server::Member> today = ctl::TodaysMembers(ctl::LocalMemberIfAny(path_, streams.err));
    const std::vector<std::string> servers = ctl::VoterEndpoints(today, *file);
    streams.output->Set(ctl::ClientFields(servers, *files));
    streams.out << ctl::ApiServerFlags(servers, *files);
    return Success();
  }

 private:
  std::string path_ = server::kUsualClusterFile;
  std::string directory_ = ".";
  absl::Duration lifetime_ = absl::FromChrono(net::Issuer().lifetime);
};

}  // namespace

std::vector<CommandEntry> ClusterCommands() {
  return {{"init", "NAME=ADDRESS...", "write the one file that all machines of a new cluster need",
           [] { return std::make_unique<InitCommand>(); }},
          {"cluster-file", "[NAME=ADDRESS...]",
           "on a member: print the cluster file with the current voters and new machines",
           [] { return std::make_unique<ClusterFileCommand>(); }},
          {"client", "NAME", "issue the certificate of a client, and print the flags for kube-apiserver",
           [] { return std::make_unique<ClientCommand>(); }}};
}

}  // namespace kvd::utl
