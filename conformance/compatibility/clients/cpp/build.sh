#!/bin/sh
# Builds the C++ client with Debian's gRPC, which it installs if that is missing: build.sh PROTO_PATH OUTPUT
set -eu
here=$(cd "$(dirname "$0")" && pwd)
if ! command -v grpc_cpp_plugin >/dev/null; then
    apt-get update -qq
    apt-get install -y -qq --no-install-recommends g++ libgrpc++-dev libprotobuf-dev protobuf-compiler-grpc pkg-config
fi
generated=$(mktemp -d)
trap 'rm -rf "$generated"' EXIT
protoc -I "$1" --cpp_out="$generated" services.proto etcdserverpb.proto mvccpb.proto authpb.proto
protoc -I "$1" --grpc_out="$generated" --plugin=protoc-gen-grpc="$(command -v grpc_cpp_plugin)" services.proto
# shellcheck disable=SC2046
g++ -std=c++23 -I "$generated" "$here/main.cc" "$generated"/*.cc $(pkg-config --libs grpc++ protobuf) -o "$2"
