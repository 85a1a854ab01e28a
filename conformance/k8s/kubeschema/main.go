// Kubeschema prints the protobuf field numbers and JSON names of the types in k8s.io/api. The dashboard decodes stored
// objects with them; `dashboard/run vendor` runs this program.
package main

import (
	"cmp"
	"encoding/json"
	"log"
	"os"
	"reflect"
	"strings"

	"k8s.io/client-go/kubernetes/scheme"
)

// A field is its JSON name (empty if inlined), its type and its shape: "list", "map", "omit" (if zero) or "".
type field [3]string

type schema struct {
	Kinds    map[string]string           `json:"kinds"`
	Messages map[string]map[string]field `json:"messages"`
}

func main() {
	s := schema{map[string]string{}, map[string]map[string]field{}}
	for kind, t := range scheme.Scheme.AllKnownTypes() {
		if _, stored := t.FieldByName("ObjectMeta"); stored {
			s.Kinds[kind.GroupVersion().String()+"/"+kind.Kind] = s.typeName(t)
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(s); err != nil {
		log.Fatal(err)
	}
}

// typeName adds t to the schema if it is a message.
func (s schema) typeName(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return s.typeName(t.Elem())
	case reflect.String, reflect.Bool, reflect.Int32, reflect.Int64:
		return t.Kind().String()
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return "bytes"
		}
		return "strings" // A map's value, wrapped in a message.
	case reflect.Struct:
		if t.Implements(reflect.TypeFor[json.Marshaler]()) {
			return t.Name() // Time, Quantity and the like; the decoder knows them.
		}
		return s.message(t)
	}
	log.Fatalf("the dashboard cannot decode %v", t)
	return ""
}

func (s schema) message(t reflect.Type) string {
	path := strings.Split(t.PkgPath(), "/")
	name := strings.Join(append(path[len(path)-2:], t.Name()), ".")
	if s.Messages[name] != nil {
		return name
	}
	s.Messages[name] = map[string]field{}
	for i := range t.NumField() {
		if tag := strings.Split(t.Field(i).Tag.Get("protobuf"), ","); len(tag) > 1 {
			s.Messages[name][tag[1]] = s.field(t.Field(i))
		}
	}
	return name
}

func (s schema) field(f reflect.StructField) field {
	name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	if !f.Anonymous {
		name = cmp.Or(name, f.Name)
	}
	switch kind := f.Type.Kind(); {
	case kind == reflect.Map:
		return field{name, s.typeName(f.Type.Elem()), "map"}
	case kind == reflect.Slice && f.Type.Elem().Kind() != reflect.Uint8:
		return field{name, s.typeName(f.Type.Elem()), "list"}
	case kind != reflect.Pointer && strings.Contains(options, "omit"):
		return field{name, s.typeName(f.Type), "omit"}
	}
	return field{name, s.typeName(f.Type), ""}
}
