// Decodes Kubernetes' protobuf storage format into the object that its JSON would give. conformance/k8s/kubeschema
// generates the schema. A field that it lacks appears under its number, as an `UnknownField`.

/** @import { Wire } from "./protobuf.js" */
import { toText } from "./bytes.js";
import { parseJson } from "./json.js";
import { bytesOf, integerOf, Message } from "./protobuf.js";

/** @typedef {[name: string, type: string, shape: "list" | "map" | "omit" | ""]} Field */
/** @typedef {{ kinds: Record<string, string>, messages: Record<string, Record<number, Field>> }} Schema */

/** @type {Record<number, Field>} */
const UNKNOWN_KIND = { 1: ["metadata", "meta.v1.ObjectMeta", ""] };

/** Kubernetes before 1.25 wrote this field of the metadata into every object, always empty. */
const CLUSTER_NAME = 15;

/** A field that the schema lacks. It is shown like any other, but cannot go into a manifest. */
export class UnknownField {
  /** @param {Wire[]} wires */
  constructor(wires) {
    this.undecoded = wires.length === 1 ? wires[0] : wires;
  }
}

/** @param {Wire} wire */
const string = (wire) => toText(bytesOf(wire));

/** @param {Wire} wire */
const first = (wire) => new Message(wire).get(1);

/** @param {Wire} wire */
function embeddedJson(wire) {
  try {
    return parseJson(string(first(wire)) || "null");
  } catch {
    return new UnknownField([first(wire)]);
  }
}

/** @type {(wire: Wire, withMicroseconds: boolean) => string | null} */
const timestamp = (wire, withMicroseconds) => {
  const time = new Message(wire);
  if (time.fields.size === 0) return null;
  const fraction = withMicroseconds ? `.${String(integerOf(time.get(2)) / 1000n).padStart(6, "0")}` : "";
  return new Date(Number(integerOf(time.get(1))) * 1000).toISOString().replace(".000", fraction);
};

/** The types that are no objects in JSON. @type {Record<string, (wire: Wire) => unknown>} */
const SCALARS = {
  string,
  bytes: bytesOf,
  int32: integerOf,
  int64: integerOf,
  bool: (wire) => integerOf(wire) !== 0n,
  strings: (wire) => new Message(wire).fields.get(1)?.map(string) ?? [],
  Time: (wire) => timestamp(wire, false),
  MicroTime: (wire) => timestamp(wire, true),
  Duration: (wire) => `${integerOf(first(wire))}ns`,
  Quantity: (wire) => string(first(wire)),
  IntOrString: (wire) =>
    integerOf(first(wire)) ? string(new Message(wire).get(3)) : integerOf(new Message(wire).get(2)),
  FieldsV1: embeddedJson,
  RawExtension: embeddedJson,
};

/** @type {(schema: Schema, field: Field, wires: Wire[]) => unknown} */
const fieldValue = (schema, [, type, shape], wires) => {
  const decode = SCALARS[type] ?? ((/** @type {Wire} */ wire) => object(schema, schema.messages[type] ?? {}, wire));
  if (shape === "map")
    return Object.fromEntries(wires.map((it) => [string(first(it)), decode(new Message(it).get(2))]));
  return shape === "list" ? wires.map(decode) : wires.map(decode).at(-1);
};

/** @type {(schema: Schema, fields: Record<number, Field>, wire: Wire) => Record<string, unknown>} */
const object = (schema, fields, wire) => {
  /** @type {Record<string, unknown>} */
  const result = {};
  for (const [number, wires] of new Message(wire).fields) {
    const field = fields[number];
    if (number === CLUSTER_NAME && fields === schema.messages["meta.v1.ObjectMeta"]) continue;
    if (!field) {
      result[`field ${number}`] = new UnknownField(wires);
      continue;
    }

    // Protobuf writes every field that is no pointer, so such a zero says nothing and JSON omits it. The zero of a
    // pointer, such as `replicas: 0`, was set on purpose.
    const [name, , shape] = field;
    const value = fieldValue(schema, field, wires);
    if (!name) Object.assign(result, value);
    else if (value || shape !== "omit") result[name] = value;
  }
  return result;
};

/**
 * @param {Schema} schema
 * @param {Uint8Array} data a runtime.Unknown, after the four magic bytes
 */
export function decodeKubernetes(schema, data) {
  const envelope = new Message(data);
  const type = new Message(envelope.get(1));
  const [apiVersion, kind] = [string(type.get(1)), string(type.get(2))];
  const fields = schema.messages[schema.kinds[`${apiVersion}/${kind}`] ?? ""] ?? UNKNOWN_KIND;
  return { apiVersion, kind, ...object(schema, fields, envelope.get(2)) };
}
