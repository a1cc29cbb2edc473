/**
 * The declarations of one protobuf package. They are embedded in the code, so that an application
 * can be bundled into a single file, and loaded on demand, because loading all of them took a tenth
 * of the time of a CLI command. A package may not refer to the types of another one.
 */
import protobuf from 'protobufjs';
import { PROTOS } from '../gen/protos.js';
import { assert } from '../lib/assert.js';

const packagesByRoot = new WeakMap<protobuf.Root, ProtoPackage>();

export class ProtoPackage {
  readonly #name: string;
  /** The JSON of each top-level message, enum and service, by its name. */
  readonly #declarations: Readonly<Record<string, string>>;
  readonly #root = new protobuf.Root();
  readonly #namespace: protobuf.Namespace;
  readonly #loaded = new Set<string>();

  constructor(name: string, protos = PROTOS) {
    const declarations = protos[name];
    assert(declarations !== undefined, `unknown protobuf package ${name}`);
    this.#name = name;
    this.#declarations = declarations;
    this.#namespace = this.#root.define(name);
    packagesByRoot.set(this.#root, this);
  }

  static containing(type: protobuf.Type): ProtoPackage {
    return packagesByRoot.get(type.root)!;
  }

  loadAll(): protobuf.Root {
    for (const name of Object.keys(this.#declarations)) this.#load(name);
    return this.#root;
  }

  /** Loads a message type, given by its full name, and the types of its own fields. */
  loadType(fullName: string): protobuf.Type {
    this.#load(this.#toLocalName(fullName));
    const type = this.#root.lookupType(fullName);
    this.loadReferences(type);
    return type;
  }

  /** Returns a service, given by its full name, without loading the types of its methods. */
  parseService(fullName: string): protobuf.Service {
    const name = this.#toLocalName(fullName);
    const json = this.#declarations[name];
    assert(json !== undefined, `unknown protobuf service ${fullName}`);
    return protobuf.Service.fromJSON(name, JSON.parse(json));
  }

  #toLocalName(fullName: string): string {
    return fullName.slice(this.#name.length + 1);
  }

  /** Loads the top-level declaration that a type name starts with. Scalar types have none. */
  #load(typeName: string): void {
    const name = typeName.split('.', 1)[0]!;
    const json = this.#declarations[name];
    if (json === undefined || this.#loaded.has(name)) return;
    this.#loaded.add(name);
    this.#namespace.addJSON({ [name]: JSON.parse(json) });
  }

  /** Loads the types that a message's fields refer to, so that they can be resolved. */
  loadReferences(declaration: protobuf.ReflectionObject): void {
    if (!(declaration instanceof protobuf.Type)) return;
    for (const { type } of declaration.fieldsArray) this.#load(type);
    for (const nested of declaration.nestedArray) this.loadReferences(nested);
  }
}
