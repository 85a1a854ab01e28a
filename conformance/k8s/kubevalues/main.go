// Kubevalues judges the dashboard's decoder and its YAML by the code of Kubernetes itself. dashboard/tests/values.test.js
// runs it.
//
//	kubevalues samples   prints objects of every kind as kube-apiserver stores them, one a line in base64
//	kubevalues compare   reads pairs of such an object and its YAML, and fails unless they are the same object
//	kubevalues json      reads YAML as kubectl does, and prints it as JSON
package main

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/kubernetes/scheme"

	"conformance/harness/must"
)

// A filling says what the fields of a sample hold. In all of them, every pointer is set and every list and map has an item.
type filling struct {
	text   string
	number int64
	flag   bool
	// special has the values of the types that JSON writes in a way of their own.
	special []any
	// lists are the types of the lists around the value that is being filled. Some types contain themselves.
	lists []reflect.Type
}

var moment = time.Date(2026, 3, 1, 14, 30, 0, 1000, time.UTC)

var fillings = []filling{
	// A pointer to zero means something, whereas protobuf writes the other zeros only because it always does.
	{},
	{text: "yes", number: math.MaxInt64, flag: true, special: []any{intstr.FromString("0777"), resource.MustParse("1e3"),
		metav1.NewTime(moment.Truncate(time.Second)), metav1.NewMicroTime(moment)}},
	{text: "a\n\x00\u0085\u2028 b\n", number: math.MinInt64, flag: true, special: []any{intstr.FromInt32(-1),
		resource.MustParse("1536Mi"), runtime.RawExtension{Raw: []byte(`{"n":9007199254740993}`)}}},
}

func main() {
	switch strings.Join(os.Args[1:], " ") {
	case "samples":
		samples()
	case "compare":
		compare()
	case "json":
		fmt.Println(string(asKubectl(os.Stdin)))
	default:
		log.Fatal("usage: kubevalues samples|compare|json")
	}
}

func samples() {
	encoder := protobuf.NewSerializer(scheme.Scheme, scheme.Scheme)
	for kind, t := range scheme.Scheme.AllKnownTypes() {
		if _, stored := t.FieldByName("ObjectMeta"); !stored {
			continue
		}
		for _, f := range fillings {
			value := reflect.New(t)
			f.fill(value.Elem())
			object := value.Interface().(runtime.Object)
			object.GetObjectKind().SetGroupVersionKind(kind)
			fmt.Println(base64.StdEncoding.EncodeToString(must.Get(runtime.Encode(encoder, object))))
		}
	}
}

func (f filling) fill(v reflect.Value) {
	if v.Kind() == reflect.Struct && v.Type().Implements(reflect.TypeFor[json.Marshaler]()) {
		for _, special := range f.special {
			if reflect.TypeOf(special) == v.Type() {
				v.Set(reflect.ValueOf(special))
			}
		}
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(f.text)
	case reflect.Bool:
		v.SetBool(f.flag)
	case reflect.Int32, reflect.Int64:
		v.SetInt(f.number >> (64 - v.Type().Bits()))
	case reflect.Uint8:
		v.SetUint(uint64(uint8(f.number)))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem())
		// JSON has only null for a pointer to an empty time or object, and reads that as no pointer.
		if _, is := v.Interface().(json.Marshaler); is && string(must.Get(json.Marshal(v.Interface()))) == "null" {
			v.SetZero()
		}
	case reflect.Slice:
		if slices.Contains(f.lists, v.Type()) {
			return
		}
		f.lists = append(f.lists, v.Type())
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		f.fill(v.Index(0))
	case reflect.Map:
		key, item := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		f.fill(key)
		f.fill(item)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, item)
	case reflect.Struct:
		for i := range v.NumField() {
			f.fill(v.Field(i))
		}
	}
}

func compare() {
	var pairs []struct {
		Stored []byte
		YAML   string
	}
	if err := json.NewDecoder(os.Stdin).Decode(&pairs); err != nil {
		log.Fatal(err)
	}
	decoder := serializer.NewCodecFactory(scheme.Scheme, serializer.EnableStrict).UniversalDeserializer()
	for _, pair := range pairs {
		stored := must.Get(runtime.Decode(decoder, pair.Stored))
		read, err := runtime.Decode(decoder, asKubectl(strings.NewReader(pair.YAML)))
		if err != nil || !equality.Semantic.DeepEqual(stored, read) {
			log.Fatalf("%T differs: %v\nstored %s\nread   %s", stored, err, must.Get(json.Marshal(stored)),
				must.Get(json.Marshal(read)))
		}
	}
	fmt.Println(len(pairs))
}

// asKubectl reads the first document with the decoder of `kubectl apply -f`.
func asKubectl(text io.Reader) []byte {
	var document runtime.RawExtension
	if err := yaml.NewYAMLOrJSONDecoder(bufio.NewReader(text), 4096).Decode(&document); err != nil {
		log.Fatal(err)
	}
	return document.Raw
}
