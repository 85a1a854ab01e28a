//! The message and enum definitions of etcd's API, read from [`wire::DESCRIPTORS`].

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost::Message as _;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::source_code_info::Location;
use prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    FileDescriptorSet,
};

/// All messages and enums. They refer to each other by index.
#[derive(Default)]
pub(super) struct Schema {
    pub(super) messages: Vec<Message>,
    pub(super) enums: Vec<Enumeration>,
    types: BTreeMap<String, FieldType>,
}

#[derive(Default)]
pub(super) struct Message {
    pub(super) name: String,
    /// In declaration order, which etcd's JSON follows.
    pub(super) fields: Vec<Field>,
    pub(super) oneofs: Vec<String>,
    pub(super) description: String,
}

pub(super) struct Field {
    pub(super) name: String,
    /// The name in camel case.
    pub(super) json_name: String,
    pub(super) number: u32,
    pub(super) kind: FieldType,
    pub(super) repeated: bool,
    /// An index into the message's `oneofs`.
    pub(super) oneof: Option<usize>,
}

pub(super) struct Enumeration {
    pub(super) values: Vec<(String, i32)>,
}

/// The type of a field's values. Enums and messages have their index in the [`Schema`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FieldType {
    Bool,
    Int32,
    Int64,
    Uint32,
    Uint64,
    Text,
    Bytes,
    Enum(usize),
    Message(usize),
}

/// The index of an unnamed message without fields.
pub(super) const EMPTY: usize = 0;

/// The messages of this build.
pub(super) static SCHEMA: LazyLock<Schema> = LazyLock::new(|| {
    let set = FileDescriptorSet::decode(wire::DESCRIPTORS).expect("valid descriptors");
    Schema::read(&set)
});

impl Schema {
    fn read(set: &FileDescriptorSet) -> Self {
        let mut schema = Self::default();
        schema.messages.push(Message::default());
        // Declare all names first, because messages refer to each other.
        let mut declared = Vec::new();
        for file in &set.file {
            let package = format!(".{}", file.package());
            for (number, message) in file.message_type.iter().enumerate() {
                let description = comment(file, number);
                schema.declare(&package, message, description, &mut declared);
            }
            for one in &file.enum_type {
                schema.declare_enum(&package, one);
            }
        }
        for (index, message) in declared {
            let fields = message.field.iter().map(|field| schema.field(field)).collect();
            schema.messages[index].fields = fields;
        }
        schema
    }

    /// Returns the index of a message such as `etcdserverpb.PutRequest`.
    pub(super) fn find(&self, name: &str) -> Option<usize> {
        match self.types.get(&format!(".{name}")) {
            Some(FieldType::Message(index)) => Some(*index),
            _ => None,
        }
    }

    fn declare<'a>(
        &mut self,
        scope: &str,
        message: &'a DescriptorProto,
        description: String,
        declared: &mut Vec<(usize, &'a DescriptorProto)>,
    ) {
        let index = self.messages.len();
        let name = format!("{scope}.{}", message.name());
        let oneofs = message.oneof_decl.iter().map(|one| one.name().to_owned()).collect();
        let fields = Vec::new();
        self.messages.push(Message { name: name[1..].to_owned(), fields, oneofs, description });
        for inner in &message.nested_type {
            self.declare(&name, inner, String::new(), declared);
        }
        for one in &message.enum_type {
            self.declare_enum(&name, one);
        }
        self.types.insert(name, FieldType::Message(index));
        declared.push((index, message));
    }

    fn declare_enum(&mut self, scope: &str, one: &EnumDescriptorProto) {
        let name = format!("{scope}.{}", one.name());
        let values = one.value.iter().map(|value| (value.name().to_owned(), value.number()));
        let enumeration = Enumeration { values: values.collect() };
        self.types.insert(name, FieldType::Enum(self.enums.len()));
        self.enums.push(enumeration);
    }

    fn field(&self, field: &FieldDescriptorProto) -> Field {
        let kind = match field.r#type() {
            Type::Bool => FieldType::Bool,
            Type::Int32 => FieldType::Int32,
            Type::Int64 => FieldType::Int64,
            Type::Uint32 => FieldType::Uint32,
            Type::Uint64 => FieldType::Uint64,
            Type::String => FieldType::Text,
            Type::Bytes => FieldType::Bytes,
            Type::Enum | Type::Message => self.types[field.type_name()],
            other => panic!("no message of etcd has a field of {other:?}"),
        };
        Field {
            name: field.name().to_owned(),
            json_name: field.json_name().to_owned(),
            number: u32::try_from(field.number()).expect("numbers of fields are positive"),
            kind,
            repeated: field.label() == Label::Repeated,
            oneof: field.oneof_index.and_then(|index| usize::try_from(index).ok()),
        }
    }
}

impl FieldType {
    /// The protobuf type name.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Bool => "bool",
            Self::Int32 => "int32",
            Self::Int64 => "int64",
            Self::Uint32 => "uint32",
            Self::Uint64 => "uint64",
            Self::Text => "string",
            Self::Bytes => "bytes",
            Self::Enum(_) => "enum",
            Self::Message(_) => "message",
        }
    }
}

/// Returns the leading comment of the file's message with this index.
fn comment(file: &FileDescriptorProto, number: usize) -> String {
    const MESSAGES: i32 = 4;
    let locations = file.source_code_info.iter().flat_map(|info| &info.location);
    let above =
        |index: &&Location| matches!(index.path[..], [MESSAGES, at] if at as usize == number);
    let text = locations.into_iter().find(above).map(Location::leading_comments);
    text.unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ")
}
