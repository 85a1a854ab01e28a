import com.google.protobuf.ByteString;
import etcdserverpb.ClusterGrpc;
import etcdserverpb.Etcdserverpb.*;
import etcdserverpb.KVGrpc;
import etcdserverpb.LeaseGrpc;
import etcdserverpb.MaintenanceGrpc;
import etcdserverpb.WatchGrpc;
import io.grpc.Channel;
import io.grpc.ChannelCredentials;
import io.grpc.EquivalentAddressGroup;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.NameResolver;
import io.grpc.NameResolverProvider;
import io.grpc.NameResolverRegistry;
import io.grpc.StatusOr;
import io.grpc.TlsChannelCredentials;
import io.grpc.stub.AbstractStub;
import java.io.File;
import java.net.InetSocketAddress;
import java.net.URI;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** Does with gRPC for Java what applications do, and names the first step that fails. */
final class Main {
  private static final String PREFIX = "clients/java/";
  /** Fits into etcd's default limit of a request. */
  private static final String LARGE = "large ".repeat((1 << 20) / 6);

  private final KVGrpc.KVBlockingV2Stub kv;
  private final WatchGrpc.WatchBlockingV2Stub watches;
  private final LeaseGrpc.LeaseBlockingV2Stub leases;
  private final ClusterGrpc.ClusterBlockingV2Stub cluster;
  private final MaintenanceGrpc.MaintenanceBlockingV2Stub maintenance;

  private interface Step {
    void run() throws Exception;
  }

  private Main(Channel channel, boolean compressed) {
    kv = prepare(KVGrpc.newBlockingV2Stub(channel), compressed);
    watches = prepare(WatchGrpc.newBlockingV2Stub(channel), compressed);
    leases = prepare(LeaseGrpc.newBlockingV2Stub(channel), compressed);
    cluster = prepare(ClusterGrpc.newBlockingV2Stub(channel), compressed);
    maintenance = prepare(MaintenanceGrpc.newBlockingV2Stub(channel), compressed);
  }

  private static <S extends AbstractStub<S>> S prepare(S stub, boolean compressed) {
    S limited = stub.withDeadlineAfter(60, TimeUnit.SECONDS);
    return compressed ? limited.withCompression("gzip") : limited;
  }

  /** Resolves to all endpoints: no resolver of gRPC's takes a list. */
  private static final class Endpoints extends NameResolverProvider {
    private final List<EquivalentAddressGroup> addresses;

    Endpoints(String urls) {
      addresses = Stream.of(urls.split(",")).map(URI::create)
          .map(url -> new EquivalentAddressGroup(new InetSocketAddress(url.getHost(), url.getPort())))
          .collect(Collectors.toList());
    }

    @Override public NameResolver newNameResolver(URI target, NameResolver.Args args) {
      return new NameResolver() {
        @Override public String getServiceAuthority() {
          return "localhost";
        }

        @Override public void start(Listener2 listener) {
          listener.onResult(ResolutionResult.newBuilder().setAddressesOrError(StatusOr.fromValue(addresses)).build());
        }

        @Override public void shutdown() {}
      };
    }

    @Override protected boolean isAvailable() {
      return true;
    }

    @Override protected int priority() {
      return 5;
    }

    @Override public String getDefaultScheme() {
      return "endpoints";
    }
  }

  private static Channel connect(String endpoints, String ca) throws Exception {
    ChannelCredentials credentials = ca == null ? InsecureChannelCredentials.create()
        : TlsChannelCredentials.newBuilder().trustManager(new File(ca)).build();
    String target = endpoints;
    if (!endpoints.startsWith("unix:")) {
      NameResolverRegistry.getDefaultRegistry().register(new Endpoints(endpoints));
      target = "endpoints:///all";
    }
    return Grpc.newChannelBuilder(target, credentials).defaultLoadBalancingPolicy("round_robin").build();
  }

  private static ByteString bytes(String text) {
    return ByteString.copyFromUtf8(text);
  }

  private static ByteString key(String name) {
    return bytes(PREFIX + name);
  }

  private static void check(boolean holds, String otherwise) {
    if (!holds) {
      throw new IllegalStateException(otherwise);
    }
  }

  private PutResponse put(String name, String value) throws Exception {
    return kv.put(PutRequest.newBuilder().setKey(key(name)).setValue(bytes(value)).build());
  }

  private void expect(String name, String value) throws Exception {
    RangeResponse got = kv.range(RangeRequest.newBuilder().setKey(key(name)).build());
    check(got.getKvsCount() == 1 && got.getKvs(0).getValue().equals(bytes(value)), name + " is not what was put");
  }

  private void putAndGet() throws Exception {
    put("a", "1");
    expect("a", "1");
  }

  private void transaction() throws Exception {
    TxnResponse done = kv.txn(TxnRequest.newBuilder()
        .addCompare(Compare.newBuilder().setKey(key("a")).setTarget(Compare.CompareTarget.VERSION)
            .setResult(Compare.CompareResult.GREATER).setVersion(0))
        .addSuccess(RequestOp.newBuilder().setRequestPut(PutRequest.newBuilder().setKey(key("b")).setValue(bytes("2"))))
        .addSuccess(RequestOp.newBuilder().setRequestRange(RangeRequest.newBuilder().setKey(key("b"))))
        .build());
    check(done.getSucceeded() && done.getResponses(1).getResponseRange().getCount() == 1, "did not see its own put");
  }

  private void lease() throws Exception {
    long id = leases.leaseGrant(LeaseGrantRequest.newBuilder().setTTL(60).build()).getID();
    var stream = leases.leaseKeepAlive();
    for (int i = 0; i < 2; i++) {
      stream.write(LeaseKeepAliveRequest.newBuilder().setID(id).build());
      check(stream.read().getTTL() == 60, "keep-alive was not answered");
    }
    stream.halfClose();
    check(stream.read() == null, "the stream did not end");
    leases.leaseRevoke(LeaseRevokeRequest.newBuilder().setID(id).build());
  }

  private void watch() throws Exception {
    long revision = put("watched", "4").getHeader().getRevision();
    var stream = watches.watch();
    stream.write(WatchRequest.newBuilder()
        .setCreateRequest(WatchCreateRequest.newBuilder().setKey(key("watched")).setStartRevision(revision)).build());
    WatchResponse created = stream.read();
    check(created.getCreated(), "the watch was not created");
    WatchResponse first = stream.read();
    check(first.getEventsCount() == 1 && first.getEvents(0).getKv().getValue().equals(bytes("4")), "the event is missing");
    stream.write(WatchRequest.newBuilder()
        .setCancelRequest(WatchCancelRequest.newBuilder().setWatchId(created.getWatchId())).build());
    check(stream.read().getCanceled(), "the watch was not cancelled");
    stream.cancel("done", null);
  }

  /** Events still come after the last request. */
  private void watchAfterLastRequest() throws Exception {
    long revision = put("followed", "5").getHeader().getRevision();
    var stream = watches.watch();
    stream.write(WatchRequest.newBuilder()
        .setCreateRequest(WatchCreateRequest.newBuilder().setKey(key("followed")).setStartRevision(revision)).build());
    stream.halfClose();
    check(stream.read().getCreated(), "the watch was not created");
    for (String value : List.of("5", "6")) {
      WatchResponse next = stream.read();
      check(next.getEventsCount() == 1 && next.getEvents(0).getKv().getValue().equals(bytes(value)), "the event is missing");
      put("followed", "6");
    }
    stream.cancel("done", null);
  }

  private void large() throws Exception {
    put("large", LARGE);
    expect("large", LARGE);
  }

  private void status() throws Exception {
    maintenance.status(StatusRequest.getDefaultInstance());
    cluster.memberList(MemberListRequest.getDefaultInstance());
  }

  public static void main(String[] arguments) throws Exception {
    Map<String, String> flags = Arrays.stream(arguments).map(argument -> (argument + "=").split("=", 3))
        .collect(Collectors.toMap(parts -> parts[0], parts -> parts[1]));
    Channel channel = connect(flags.getOrDefault("--endpoints", "http://127.0.0.1:2379"), flags.get("--cacert"));
    Main client = new Main(channel, flags.containsKey("--compressed"));
    Map<String, Step> steps = new java.util.LinkedHashMap<>();
    steps.put("put and get", client::putAndGet);
    steps.put("txn", client::transaction);
    steps.put("lease", client::lease);
    steps.put("watch", client::watch);
    steps.put("watch after the last request", client::watchAfterLastRequest);
    steps.put("large value", client::large);
    steps.put("status", client::status);
    for (var step : steps.entrySet()) {
      try {
        step.getValue().run();
      } catch (Exception error) {
        System.out.println("FAILED " + step.getKey() + ": " + error);
        System.exit(1);
      }
    }
    System.out.println("ok");
    System.exit(0);
  }
}
