package beside

import (
	"fmt"
	"slices"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	// Their methods are found by name.
	_ "go.etcd.io/etcd/api/v3/etcdserverpb"
	_ "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	_ "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	_ "google.golang.org/grpc/health/grpc_health_v1"
)

// Method is a gRPC method of etcd.
type Method struct {
	// Path is the gRPC path, such as "/etcdserverpb.KV/Put".
	Path string
	// Routes are its paths at the JSON gateway, as the .proto files annotate them.
	Routes []string
	// Stream says which sides may send several messages.
	Stream grpc.StreamDesc

	input, output protoreflect.FullName
}

// Methods are all of etcd's, each service's in the order of its .proto file.
var Methods = func() (all []Method) {
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				found := service.Methods().Get(j)
				method := Method{Path: fmt.Sprintf("/%s/%s", service.FullName(), found.Name()),
					Stream: grpc.StreamDesc{ServerStreams: found.IsStreamingServer(), ClientStreams: found.IsStreamingClient()},
					input:  found.Input().FullName(), output: found.Output().FullName()}
				if rule, _ := proto.GetExtension(found.Options(), annotations.E_Http).(*annotations.HttpRule); rule != nil {
					method.Routes = append(method.Routes, rule.GetPost())
					for _, more := range rule.GetAdditionalBindings() {
						method.Routes = append(method.Routes, more.GetPost())
					}
				}
				all = append(all, method)
			}
		}
		return true
	})
	return all
}()

// MethodAt finds a method by its path; nil if there is none.
func MethodAt(path string) *Method {
	return find(func(m Method) bool { return m.Path == path })
}

// MethodOf finds the method that takes a request: of several, the service's first.
func MethodOf(request proto.Message) *Method {
	name := request.ProtoReflect().Descriptor().FullName()
	return find(func(m Method) bool { return m.input == name })
}

func find(is func(Method) bool) *Method {
	if i := slices.IndexFunc(Methods, is); i >= 0 {
		return &Methods[i]
	}
	return nil
}

// NewRequest makes an empty request.
func (m *Method) NewRequest() proto.Message { return newMessage(m.input) }

// NewResponse makes an empty response.
func (m *Method) NewResponse() proto.Message { return newMessage(m.output) }

func newMessage(name protoreflect.FullName) proto.Message {
	kind, err := protoregistry.GlobalTypes.FindMessageByName(name)
	if err != nil {
		panic(err) // It is linked in, since its method is.
	}
	return kind.New().Interface()
}
