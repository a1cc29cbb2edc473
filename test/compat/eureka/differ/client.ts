/**
 * Sends requests to one server and flattens its responses into fields. JSON and XML get the same
 * field paths, and instances are identified by their application and ID, not by their position.
 */
import { Agent, request as httpRequest } from 'node:http';
import { text } from 'node:stream/consumers';
import { SaxesParser } from 'saxes';

export type Format = 'json' | 'xml';

export interface EurekaRequest {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** The path below the base URL, with the query. */
  readonly path: string;
  /** The format of the body and of the response. */
  readonly format: Format;
  readonly instance?: Element;
}

/** A JSON object, or an XML element with its attributes as "@name" and their text as "$". */
export type Element = { readonly [name: string]: unknown };

/** Field values by path, such as "[WEB/a].port.$". */
export type Fields = Map<string, unknown>;

export class Client {
  readonly #port: number;
  readonly #agent = new Agent({ keepAlive: true });
  /** For each format, the registry of a client that applies deltas and ignores their hash. */
  readonly #registries = { json: new Map<string, Element>(), xml: new Map<string, Element>() };

  constructor(port: number) {
    this.#port = port;
  }

  close(): void {
    this.#agent.destroy();
  }

  /** Returns the fields of the response. For a delta, the instances are those of the registry. */
  async send(request: EurekaRequest): Promise<Fields> {
    const { status, type, body } = await this.#exchange(request);
    const fields: Fields = new Map([['statusCode', status]]);
    if (status !== 200 || body === '') return fields.set('body', body);
    const root: Element = request.format === 'json' ? JSON.parse(body) : parseXml(body);
    fields.set('contentType', type).set('root', Object.keys(root).join());
    const { application = root.application, ...envelope } = (root.applications ?? {}) as Element;
    flatten(envelope, '', fields);
    let instances = toList(root.instance);
    for (const { name, instance } of toList(application))
      instances.push(...toList(instance).map((info) => ({ ...info, listedUnder: name })));
    const registry = this.#registries[request.format];
    if (/^\/apps\/?$/.test(request.path)) {
      registry.clear();
      applyDelta(registry, instances);
    }
    if (request.path === '/apps/delta') instances = applyDelta(registry, instances);
    fields.set('instances', instances.map(toKey).sort().join());
    for (const instance of instances) flatten(instance, `[${toKey(instance)}].`, fields);
    return fields;
  }

  #exchange({ method, path, format, instance }: EurekaRequest) {
    const type = `application/${format}`;
    const headers = { accept: type, 'content-type': type };
    const url = `http://127.0.0.1:${this.#port}/eureka${path}`;
    const encode = format === 'json' ? JSON.stringify : toXml;
    return new Promise<{ status: number; type: unknown; body: string }>((resolve, reject) => {
      httpRequest(url, { method, headers, agent: this.#agent }, (response) => {
        const head = { status: response.statusCode!, type: response.headers['content-type'] };
        text(response).then((body) => resolve({ ...head, body }), reject);
      })
        .on('error', reject)
        .end(instance && encode({ instance }));
    });
  }
}

const toKey = ({ app, instanceId }: Element) => `${app}/${instanceId}`;
const toList = (value: unknown) => [value ?? []].flat() as Element[];
const isElement = (value: unknown): value is Element => typeof value === 'object' && value !== null;

function applyDelta(registry: Map<string, Element>, instances: readonly Element[]): Element[] {
  for (const instance of instances) {
    if (instance.actionType === 'DELETED') registry.delete(toKey(instance));
    else registry.set(toKey(instance), instance);
  }
  return [...registry.values()];
}

function flatten(element: Element, prefix: string, fields: Fields): void {
  for (const [name, value] of Object.entries(element)) {
    if (isElement(value)) flatten(value, `${prefix}${name}.`, fields);
    else fields.set(prefix + name, value);
  }
}

function toXml(element: Element): string {
  const escapeText = (value: unknown) => `${value}`.replace(/&/g, '&amp;').replace(/</g, '&lt;');
  const children = Object.entries(element).map(([name, value]) => {
    if (name.startsWith('@') || value === undefined) return '';
    if (name === '$') return escapeText(value);
    const tag = name === 'overriddenStatus' ? 'overriddenstatus' : name;
    if (!isElement(value)) return `<${tag}>${escapeText(value)}</${tag}>`;
    const attributes = Object.keys(value)
      .filter((key) => key.startsWith('@'))
      .map((key) => ` ${key.slice(1)}="${value[key]}"`);
    return `<${tag}${attributes.join('')}>${toXml(value)}</${tag}>`;
  });
  return children.join('');
}

function parseXml(xml: string): Element {
  const parser = new SaxesParser();
  const open = [{ text: '', fields: {} as Record<string, unknown> }];
  parser.on('opentag', ({ attributes }) => {
    const entries = Object.entries(attributes).map(([name, value]) => [`@${name}`, value]);
    open.push({ text: '', fields: Object.fromEntries(entries) });
  });
  parser.on('text', (chunk) => {
    open.at(-1)!.text += chunk;
  });
  parser.on('closetag', ({ name }) => {
    const { text: content, fields } = open.pop()!;
    const isText = Object.keys(fields).length === 0;
    const value = isText ? content : { ...fields, ...(content.trim() !== '' && { $: content }) };
    const parent = open.at(-1)!.fields;
    parent[name] = name in parent ? [parent[name], value].flat() : value;
  });
  parser.write(xml).close();
  return open[0]!.fields;
}
