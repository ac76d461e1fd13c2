// init, client.
#include <filesystem>

#include "base/file_system.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/random.h"
#include "base/strings.h"
#include "command.h"
#include "server/archive/target.h"
#include "server/config/cluster_file.h"
#include "server/config/config.h"

namespace kvd::utl {
namespace {

using server::ClusterFile;

class InitCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("output", &path_, "the file to write; it must not exist", 'o');
    flags.String("backup-to", &archive_, "the target of the archive, as for kvd");
    flags.Duration("certificate-lifetime", &lifetime_,
                   "of the certificates that members sign and renew for themselves");
  }

  Exit Run(const GlobalOptions&, Streams streams, const std::vector<std::string>& args) override {
    if (args.empty()) return Fail(ctl::kExitBadArgs, "init needs NAME=ADDRESS for each member");
    ClusterFile file;
    for (const std::string& member : args) {
      const size_t equal = member.find('=');
      if (equal == std::string::npos) return Fail(ctl::kExitBadArgs, member + " is not NAME=ADDRESS");
      if (const absl::Status added = file.AddFounder(member.substr(0, equal), member.substr(equal + 1));
          !added.ok())
        return Fail(ctl::kExitBadArgs, std::string(added.message()));
    }
    if (const absl::Status written = Write(file); !written.ok()) return FailedWith(written);
    if (args.size() % 2 == 0)
      streams.err << "Warning: " << args.size() << " members survive no more failures than "
                  << args.size() - 1 << ".\n";
    streams.out << "Wrote " << path_ << ". It has the keys of the cluster: keep it secret, and keep a copy.\n"
                << "Copy it to " << server::kUsualClusterFile
                << " on each machine, and start the service kvd there.\n";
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
    for (const auto& [ca, label] :
         {std::pair(&file.peer_ca, "peer-ca"), std::pair(&file.client_ca, "client-ca")}) {
      const absl::StatusOr<std::string> pem = net::MakeCa(base::StrCat("kvd ", label, " ", file.token));
      if (!pem.ok()) return pem.status();
      *ca = {.label = label, .pem = *pem, .lifetime = absl::ToChronoSeconds(lifetime_)};
    }
    if (absl::Status written = base::WriteFileAtomically(fs, path_, file.Text()); !written.ok())
      return written;
    const server::ParseResult member =
        server::ParseCommandLine({"--cluster-file=" + path_, "--name=" + file.founders.begin()->first}, {});
    if (member.problems.empty()) return absl::OkStatus();
    fs.Remove(path_).IgnoreError();
    return absl::InvalidArgumentError(member.problems.front().message);
  }

  std::string path_ = "cluster.yaml";
  std::string archive_;
  absl::Duration lifetime_ = absl::Hours(24 * 90);
};

class ClientCommand final : public Command {
 public:
  void DefineFlags(FlagSet& flags) override {
    flags.String("cluster-file", &path_, "the file of `kvutl init`");
    flags.String("output", &directory_, "the directory for the three files", 'o');
    flags.Duration("lifetime", &lifetime_, "of the certificate");
  }

  Exit Run(const GlobalOptions&, Streams streams, const std::vector<std::string>& args) override {
    if (args.size() != 1 || args[0].find('/') != std::string::npos)
      return Fail(ctl::kExitBadArgs, "client needs one name, without a slash");
    if (lifetime_ < absl::Seconds(1)) return Fail(ctl::kExitBadArgs, "--lifetime must be at least 1s");
    absl::StatusOr<ClusterFile> file = ClusterFile::Read(path_);
    if (!file.ok()) return FailedWith(file.status());
    file->client_ca.common_name = args[0];
    file->client_ca.lifetime = absl::ToChronoSeconds(lifetime_);
    const absl::StatusOr<net::PemKeyPair> pair = file->client_ca.Issue();
    if (!pair.ok()) return FailedWith(pair.status());
    base::FileSystem& fs = base::PosixFileSystem();
    std::error_code ignored;
    const std::string stem =
        std::filesystem::absolute(base::JoinPath(directory_, "kvd-" + args[0]), ignored).lexically_normal();
    absl::Status written = fs.CreateDirs(directory_);
    for (const auto& [suffix, text] : {std::pair("-ca.pem", *file->client_ca.Cas()),
                                       std::pair(".key", pair->key), std::pair(".pem", pair->chain)}) {
      if (written.ok()) written = base::WriteFileAtomically(fs, stem + suffix, text);
    }
    if (!written.ok()) return FailedWith(written);
    std::string servers;
    for (const auto& [name, address] : file->founders)
      servers += (servers.empty() ? "" : ",") + address.ClientUrl();
    streams.out << "--etcd-servers=" << servers << "\n--etcd-cafile=" << stem
                << "-ca.pem\n--etcd-certfile=" << stem << ".pem\n--etcd-keyfile=" << stem << ".key\n";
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
          {"client", "NAME", "issue the certificate of a client, and print the flags for kube-apiserver",
           [] { return std::make_unique<ClientCommand>(); }}};
}

}  // namespace kvd::utl
