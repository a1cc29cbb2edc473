/**
 * Mirror source that reads a running ZooKeeper in Curator's or Dubbo's layout. Each node is read
 * with a watch and re-read when the watch fires, so one change costs one request; a new connection
 * reads everything again. It uses only one-shot watches, because ZooKeeper before 3.6 has no
 * persistent ones.
 */

import { wholeSpec } from '../../../catalog/spec.js';
import { decodeSpec } from '../../../codec/instance.js';
import { type JsonObject, parseObject, recordOf, textOf } from '../../../codec/json.js';
import { ZOOKEEPER_QUESTIONS_MAX } from '../../../model/client-limits.js';
import type { InstanceSpec } from '../../../model/instance.js';
import { SESSION_GRACE_MS_DEFAULT } from '../../../model/limits.js';
import { childPath, nameOf, parentPath } from '../../../model/path.js';
import { NO_AUTH, NO_NODE } from '../../../protocols/zookeeper/jute/codes.js';
import { GET_CHILDREN, GET_DATA, SYNC } from '../../../protocols/zookeeper/jute/opcodes.js';
import type { JuteReader } from '../../../protocols/zookeeper/jute/reader.js';
import { Connection, Refusal } from '../../import/zookeeper/connection.js';
import type { ZooKeeperPlace } from '../../import/zookeeper/url.js';
import { inPages, type ReadList, type Source, type SourceList } from './source.js';

export class ZooKeeperSource implements Source {
  readonly name: string;
  /**
   * A grace period is needed because Curator clients delete and recreate their nodes after every
   * reconnect.
   */
  readonly graceMs = SESSION_GRACE_MS_DEFAULT;
  readonly #place: ZooKeeperPlace;

  constructor(place: ZooKeeperPlace) {
    this.name = `zk://${place.addresses.join()}${place.path}`;
    this.#place = place;
  }

  async *follow(signal: AbortSignal): AsyncGenerator<ReadList> {
    const { addresses, credential, path } = this.#place;
    const connection = await Connection.open(addresses, credential);
    const close = (): void => connection.close();
    signal.addEventListener('abort', close, { once: true });
    try {
      await connection.ask(SYNC, (writer) => writer.text(path));
      const nodes = new ServiceNodes(connection, path);
      for (let changed: Iterable<string> = [path]; !signal.aborted; ) {
        await nodes.readAll(changed);
        yield () => nodes.list();
        changed = await connection.changes();
      }
    } finally {
      signal.removeEventListener('abort', close);
      close();
    }
  }
}

/**
 * The instances of a service by node name. The value is undefined if the node could not be parsed
 * as an instance.
 */
type Found = Map<string, InstanceSpec | undefined>;

interface Service {
  readonly isDubbo: boolean;
  readonly found: Found;
}

class ServiceNodes {
  readonly #connection: Connection;
  readonly #top: string;
  readonly #services = new Map<string, Service>();

  constructor(connection: Connection, top: string) {
    this.#connection = connection;
    this.#top = top;
  }

  /**
   * Returns all instances. If any service has Dubbo's layout, the other nodes are ignored, because
   * Dubbo stores metadata next to its services.
   */
  list(): SourceList {
    const all = [...this.#services];
    const dubbo = all.filter(([, { isDubbo }]) => isDubbo);
    const instances: InstanceSpec[] = [];
    const unusable: string[] = [];
    for (const [service, { found }] of dubbo.length > 0 ? dubbo : all)
      for (const [name, spec] of found) {
        if (spec !== undefined) instances.push(spec);
        else unusable.push(`${service}/${name}: the node contains no server address`);
      }
    return { instances, unusable };
  }

  /** Reads the given paths and any new descendants that are discovered below them. */
  async readAll(paths: Iterable<string>): Promise<void> {
    for (let next = [...paths]; next.length > 0; ) {
      const found: string[] = [];
      await inPages(next, ZOOKEEPER_QUESTIONS_MAX, async (path) => {
        found.push(...(await this.#read(path)));
      });
      next = found;
    }
  }

  /** Reads one node with a single request. Returns the paths to read next. */
  async #read(path: string): Promise<readonly string[]> {
    if (path === this.#top) return this.#readTop();
    const above = parentPath(path) ?? path;
    if (above === this.#top) return this.#readService(path);
    const found = this.#services.get(nameOf(above));
    if (found?.isDubbo) await this.#readProviders(path);
    else await this.#readInstance(path);
    return [];
  }

  async #readTop(): Promise<readonly string[]> {
    const names = await this.#childrenOf(this.#top);
    // A missing root node is an error, not an empty list: deleting it does not mean that all
    // servers have stopped.
    if (names === undefined) throw new Error(`node ${this.#top} does not exist: check the path`);
    const there = new Set(names);
    for (const service of this.#services.keys())
      if (!there.has(service)) this.#services.delete(service);
    const fresh = names.filter((name) => !this.#services.has(name));
    return fresh.map((name) => childPath(this.#top, name));
  }

  async #readService(path: string): Promise<readonly string[]> {
    const names = await this.#childrenOf(path);
    const service = nameOf(path);
    if (names === undefined) {
      this.#services.delete(service);
      return [];
    }
    const before: Found = this.#services.get(service)?.found ?? new Map();
    if (isDubbo(names)) {
      this.#services.set(service, { isDubbo: true, found: before });
      return [childPath(path, DUBBO_PROVIDERS)];
    }
    const known = names.filter((name) => before.has(name));
    const found: Found = new Map(known.map((name) => [name, before.get(name)]));
    this.#services.set(service, { isDubbo: false, found });
    return names.filter((name) => !found.has(name)).map((name) => childPath(path, name));
  }

  async #readProviders(path: string): Promise<void> {
    const urls = (await this.#childrenOf(path)) ?? [];
    const service = nameOf(parentPath(path)!);
    const before = this.#services.get(service)?.found;
    const read = (url: string) => before?.get(url) ?? dubboInstance(service, url);
    const found: Found = new Map(urls.map((url) => [url, read(url)]));
    this.#services.set(service, { isDubbo: true, found });
  }

  async #readInstance(path: string): Promise<void> {
    const answer = await this.#ask(GET_DATA, path);
    const [service, name] = [nameOf(parentPath(path)!), nameOf(path)];
    const found = this.#services.get(service)?.found;
    if (answer === undefined) found?.delete(name);
    else found?.set(name, curatorInstance(service, name, answer.bytes()));
  }

  async #childrenOf(path: string): Promise<string[] | undefined> {
    const reader = await this.#ask(GET_CHILDREN, path);
    return reader && Array.from({ length: Math.max(0, reader.count()) }, () => reader.text());
  }

  /**
   * Sends a read request that also sets a watch. Returns undefined if the node does not exist; the
   * parent's watch fires when it is created.
   */
  async #ask(opcode: number, path: string): Promise<JuteReader | undefined> {
    try {
      return await this.#connection.ask(opcode, (writer) => {
        writer.text(path);
        writer.flag(true);
      });
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      if (error.error === NO_NODE) return undefined;
      if (error.error !== NO_AUTH) throw error;
      throw new Error(`permission denied to read ${path}: pass credentials as zk://USER:PASSWORD@…`);
    }
  }
}

/**
 * The child of a Dubbo service node that contains its servers. `DUBBO_NODES` lists all children of
 * such a node.
 */
const DUBBO_PROVIDERS = 'providers';
const DUBBO_NODES = new Set([DUBBO_PROVIDERS, 'consumers', 'configurators', 'routers']);
/**
 * The Dubbo URL parameters that are copied as tags: of about twenty, those that distinguish the
 * servers of a service.
 */
const DUBBO_TAGS = ['application', 'group', 'version', 'dubbo.tag'];
/**
 * Prefix of the metadata keys in which Dubbo 3 stores full service descriptions. They are not
 * copied as tags.
 */
const DUBBO_METADATA = 'dubbo.';

function isDubbo(children: readonly string[]): boolean {
  return children.some((name) => DUBBO_NODES.has(name));
}

/**
 * Parses the data of a Curator instance node. Returns undefined if it does not describe an
 * instance.
 */
export function curatorInstance(
  service: string,
  id: string,
  data: Uint8Array,
): InstanceSpec | undefined {
  const spec = decodeSpec(service, id, data);
  const payload = objectOf(parseObject(data)?.payload);
  const metadata = recordOf(payload?.metadata, textOf);
  if (spec === undefined || Object.keys(metadata).length === 0) return spec;
  const { zone, weight, instance_status: status, ...rest } = metadata;
  const tags = Object.entries(rest).filter(([name]) => !name.startsWith(DUBBO_METADATA));
  return {
    ...spec,
    protocol: protocolOf(metadata['dubbo.endpoints']) ?? spec.protocol,
    zone: spec.zone || (zone ?? ''),
    weight: countOf(weight) ?? spec.weight,
    // Spring Cloud uses OUT_OF_SERVICE for a running server that must not receive traffic.
    state: spec.suspect || status === 'OUT_OF_SERVICE' || status === 'DOWN' ? 'DOWN' : spec.state,
    tags: { ...Object.fromEntries(tags), ...spec.tags },
  };
}

/** Parses a Dubbo provider node, whose `name` is the URL-encoded provider URL. */
export function dubboInstance(service: string, name: string): InstanceSpec | undefined {
  const url = urlOf(name);
  if (url === undefined || url.port === '') return undefined;
  const said = (key: string): string => url.searchParams.get(key) ?? '';
  const tags = DUBBO_TAGS.map((key) => [key, said(key)]).filter(([, value]) => value !== '');
  const address = url.hostname.replace(/^\[(.*)\]$/, '$1');
  const isOff = said('disabled') === 'true' || said('enabled') === 'false';
  return wholeSpec({
    service,
    // One server may offer a service in several groups and versions.
    id: [address, url.port, said('group'), said('version')].filter((part) => part !== '').join('-'),
    address,
    port: Number(url.port),
    protocol: url.protocol.slice(0, -1),
    basePath: url.pathname,
    weight: countOf(said('weight')),
    tags: Object.fromEntries(tags),
    state: isOff ? 'DOWN' : 'UP',
    registeredAt: countOf(said('timestamp')),
  });
}

function urlOf(name: string): URL | undefined {
  try {
    return new URL(decodeURIComponent(name));
  } catch {
    return undefined;
  }
}

function countOf(text: string | undefined): number | undefined {
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

/**
 * Returns the first protocol in a `dubbo.endpoints` value such as
 * [{"port":20880,"protocol":"dubbo"}].
 */
function protocolOf(endpoints: string | undefined): string | undefined {
  const list = parseObject(Buffer.from(`{"list":${endpoints ?? '[]'}}`))?.list;
  return Array.isArray(list) ? textOf(objectOf(list[0])?.protocol) : undefined;
}

function objectOf(value: unknown): JsonObject | undefined {
  return typeof value === 'object' && value !== null ? (value as JsonObject) : undefined;
}
