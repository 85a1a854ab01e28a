// Does with gRPC for C++ what applications do, and names the first step that fails.
#include <grpcpp/grpcpp.h>

#include <fstream>
#include <iostream>
#include <map>
#include <regex>

#include "services.grpc.pb.h"

using namespace etcdserverpb;
using Channel = std::shared_ptr<grpc::Channel>;

const std::string kKey = "clients/cpp/key";

// The context of one call, with a deadline.
struct Call : grpc::ClientContext {
  Call() { set_deadline(std::chrono::system_clock::now() + std::chrono::minutes(1)); }
  Call* get() { return this; }
};

void Check(bool holds, const std::string& step) {
  if (holds) return;
  std::cout << "FAILED " << step << std::endl;
  std::_Exit(1);
}

void Check(const grpc::Status& status, const std::string& step) { Check(status.ok(), step + ": " + status.error_message()); }

Channel Connect(std::map<std::string, std::string> flags) {
  std::string target = flags["--endpoints"];
  if (target.rfind("unix:", 0) != 0) target = "ipv4:" + std::regex_replace(target, std::regex("https?://"), "");
  grpc::ChannelArguments arguments;
  arguments.SetLoadBalancingPolicyName("round_robin");
  if (flags.count("--compressed")) arguments.SetCompressionAlgorithm(GRPC_COMPRESS_GZIP);
  if (!flags.count("--cacert")) return grpc::CreateCustomChannel(target, grpc::InsecureChannelCredentials(), arguments);
  // A list of addresses names no host that a certificate could hold.
  arguments.SetSslTargetNameOverride("localhost");
  grpc::SslCredentialsOptions tls;
  std::getline(std::ifstream(flags["--cacert"]), tls.pem_root_certs, '\0');
  return grpc::CreateCustomChannel(target, grpc::SslCredentials(tls), arguments);
}

// Returns the revision of the put.
int64_t PutAndGet(const Channel& channel, const std::string& value) {
  PutRequest put;
  put.set_key(kKey);
  put.set_value(value);
  PutResponse done;
  Check(KV::Stub(channel).Put(Call().get(), put, &done), "put");
  TxnRequest txn;
  txn.add_success()->mutable_request_range()->set_key(kKey);
  TxnResponse read;
  Check(KV::Stub(channel).Txn(Call().get(), txn, &read), "transaction");
  Check(read.responses(0).response_range().kvs(0).value() == value, "the value is not what was put");
  return done.header().revision();
}

void KeepAlive(const Channel& channel) {
  Lease::Stub leases(channel);
  LeaseGrantRequest grant;
  grant.set_ttl(60);
  LeaseGrantResponse granted;
  Check(leases.LeaseGrant(Call().get(), grant, &granted), "grant");
  Call call;
  auto stream = leases.LeaseKeepAlive(&call);
  LeaseKeepAliveRequest request;
  request.set_id(granted.id());
  LeaseKeepAliveResponse kept;
  Check(stream->Write(request) && stream->Read(&kept) && kept.ttl() == 60, "keep-alive");
  stream->WritesDone();
  Check(stream->Finish(), "end of the keep-alive");
}

// Events still arrive after the client has ended its requests.
void WatchAfterLastRequest(const Channel& channel) {
  WatchRequest request;
  request.mutable_create_request()->set_key(kKey);
  request.mutable_create_request()->set_start_revision(PutAndGet(channel, "1"));
  Watch::Stub watches(channel);
  Call call;
  auto stream = watches.Watch(&call);
  WatchResponse response;
  Check(stream->Write(request) && stream->WritesDone() && stream->Read(&response) && response.created(), "watch");
  for (std::string value : {"1", "2"}) {
    Check(stream->Read(&response) && response.events(0).kv().value() == value, "event");
    PutAndGet(channel, "2");
  }
  call.TryCancel();
}

int main(int count, char** arguments) {
  std::map<std::string, std::string> flags;
  for (int i = 1; i < count; i++) {
    std::string flag = arguments[i];
    flags[flag.substr(0, flag.find('='))] = flag.substr(flag.find('=') + 1);
  }
  Channel channel = Connect(flags);
  PutAndGet(channel, std::string(1 << 20, 'x'));
  KeepAlive(channel);
  WatchAfterLastRequest(channel);
  std::cout << "ok" << std::endl;
}
