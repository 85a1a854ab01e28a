// Does with gRPC for Node what applications do, and names the first step that fails.
"use strict";

const assert = require("node:assert");
const fs = require("node:fs");
const { parseArgs } = require("node:util");
const grpc = require("@grpc/grpc-js");
const loader = require("@grpc/proto-loader");

const PREFIX = "clients/node/";
// Every endpoint gets its share of the calls.
const CONFIG = '{"loadBalancingConfig": [{"round_robin": {}}]}';
// Fits into etcd's default limit of a request.
const LARGE = Buffer.alloc(1 << 20, "large ");

const includeDirs = process.env.PROTOS.split(":");
const services = grpc.loadPackageDefinition(
  loader.loadSync("services.proto", { includeDirs, keepCase: true, longs: String, enums: String, defaults: true }),
).etcdserverpb;

const key = (name) => Buffer.from(PREFIX + name);
const deadline = () => ({ deadline: Date.now() + 60_000 });

/** Has a function for each call: it returns a promise of the answer, or the stream. */
function connect({ endpoints, cacert, compressed }) {
  const target = endpoints.startsWith("unix:")
    ? endpoints
    : "ipv4:" + endpoints.split(",").map((url) => url.split("//")[1]).join(",");
  const options = { "grpc.max_receive_message_length": -1, "grpc.service_config": CONFIG };
  if (compressed) options["grpc.default_compression_algorithm"] = grpc.compressionAlgorithms.gzip;
  let credentials = grpc.credentials.createInsecure();
  if (cacert) {
    credentials = grpc.credentials.createSsl(fs.readFileSync(cacert));
    // A list of addresses names no host that a certificate could hold.
    options["grpc.ssl_target_name_override"] = "localhost";
  }
  const calls = {};
  for (const Service of [services.KV, services.Watch, services.Lease, services.Cluster, services.Maintenance]) {
    const client = new Service(target, credentials, options);
    for (const [name, method] of Object.entries(Service.service)) {
      calls[name] = method.requestStream
        ? () => client[name](deadline())
        : (request) =>
            new Promise((resolve, reject) =>
              client[name](request, deadline(), (error, answer) => (error ? reject(error) : resolve(answer))),
            );
    }
  }
  return calls;
}

async function expect(calls, name, value) {
  const { kvs } = await calls.Range({ key: key(name) });
  assert(kvs.length === 1 && kvs[0].value.equals(Buffer.from(value)), `${name} is not what was put`);
}

async function putAndGet(calls) {
  await calls.Put({ key: key("a"), value: Buffer.from("1") });
  await expect(calls, "a", "1");
}

async function transaction(calls) {
  const done = await calls.Txn({
    compare: [{ key: key("a"), target: "VERSION", result: "GREATER", version: 0 }],
    success: [{ request_put: { key: key("b"), value: Buffer.from("2") } }, { request_range: { key: key("b") } }],
  });
  assert(done.succeeded && done.responses[1].response_range.count === "1", "did not see its own put");
}

async function lease(calls) {
  const { ID } = await calls.LeaseGrant({ TTL: 60 });
  const stream = calls.LeaseKeepAlive();
  stream.write({ ID });
  stream.end({ ID });
  const kept = [];
  for await (const answer of stream) kept.push(answer.TTL);
  assert.deepStrictEqual(kept, ["60", "60"], "keep-alive was not answered");
  await calls.LeaseRevoke({ ID });
}

async function watch(calls) {
  const put = await calls.Put({ key: key("watched"), value: Buffer.from("4") });
  const stream = calls.Watch();
  const answers = stream[Symbol.asyncIterator]();
  const next = async () => (await answers.next()).value;
  stream.write({ create_request: { key: key("watched"), start_revision: put.header.revision } });
  const created = await next();
  assert(created.created, "the watch was not created");
  const { events } = await next();
  assert(events.length === 1 && events[0].kv.value.toString() === "4", "the event is missing");
  stream.write({ cancel_request: { watch_id: created.watch_id } });
  assert((await next()).canceled, "the watch was not cancelled");
  leave(stream);
}

/** Events still come after the last request. */
async function watchAfterLastRequest(calls) {
  const put = (value) => calls.Put({ key: key("followed"), value: Buffer.from(value) });
  const { header } = await put("5");
  const stream = calls.Watch();
  const answers = stream[Symbol.asyncIterator]();
  stream.end({ create_request: { key: key("followed"), start_revision: header.revision } });
  assert((await answers.next()).value.created, "the watch was not created");
  for (const value of ["5", "6"]) {
    const { events } = (await answers.next()).value;
    assert(events.length === 1 && events[0].kv.value.toString() === value, "the event is missing");
    await put("6");
  }
  leave(stream);
}

/** Cancels a call, which the stream reports as an error. */
function leave(stream) {
  stream.on("error", () => {});
  stream.cancel();
}

async function large(calls) {
  await calls.Put({ key: key("large"), value: LARGE });
  await expect(calls, "large", LARGE);
}

async function status(calls) {
  await calls.Status({});
  await calls.MemberList({});
}

async function main() {
  const options = {
    endpoints: { type: "string", default: "http://127.0.0.1:2379" },
    cacert: { type: "string" },
    compressed: { type: "boolean" },
  };
  const calls = connect(parseArgs({ options }).values);
  for (const step of [putAndGet, transaction, lease, watch, watchAfterLastRequest, large, status]) {
    try {
      await step(calls);
    } catch (error) {
      console.log(`FAILED ${step.name}: ${error.message}`);
      process.exit(1);
    }
  }
  console.log("ok");
  process.exit(0);
}

main();
