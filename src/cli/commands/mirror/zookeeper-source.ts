/**
 * Mirror source that reads a running ZooKeeper in Curator's or Dubbo's layout. Each node is read
 * with a watch and re-read when the watch fires, so one change costs one request; a new connection
 * reads everything again. It uses only one-shot watches, because ZooKeeper before 3.6 has no
 * persistent ones.
 */

import { scryptSync } from 'node:crypto';
import { applySpecDefaults } from '../../../common/catalog/registration-spec.js';
import { parseUnsignedInteger } from '../../../common/codec/curator-payload.js';
import { decodeSpec, readCuratorFields } from '../../../common/codec/instance.js';
import { ZOOKEEPER_CONCURRENT_REQUESTS_MAX } from '../../../common/model/client-limits.js';
import type { InstanceSpec } from '../../../common/model/instance.js';
import { SESSION_GRACE_MS_DEFAULT } from '../../../common/model/limits.js';
import { childPath, lastPathSegment, parentPath } from '../../../common/model/path.js';
import { NO_AUTH, NO_NODE } from '../../../protocols/zookeeper/jute/error-codes.js';
import { GET_CHILDREN, GET_DATA, SYNC } from '../../../protocols/zookeeper/jute/opcodes.js';
import type { JuteReader } from '../../../protocols/zookeeper/jute/reader.js';
import { ZooKeeperConnection, ZooKeeperError } from '../../import/zookeeper/connection.js';
import type { ZooKeeperUrl } from '../../import/zookeeper/url.js';
import {
  forEachInBatches,
  type MirrorSource,
  type SourceList,
  type SourceListReader,
} from './source-interface.js';

export class ZooKeeperSource implements MirrorSource {
  readonly name: string;
  /**
   * How long a missing instance stays registered. Curator clients delete and recreate their
   * ZooKeeper nodes after every reconnect.
   */
  readonly graceMs = SESSION_GRACE_MS_DEFAULT;
  readonly #location: ZooKeeperUrl;

  constructor(location: ZooKeeperUrl) {
    this.name = `zk://${location.addresses.join()}${location.path}`;
    this.#location = location;
  }

  async *watch(signal: AbortSignal): AsyncGenerator<SourceListReader> {
    const { addresses, credential, path } = this.#location;
    const identity = describeIdentity(credential.reveal(), this.name);
    const connection = await ZooKeeperConnection.open(addresses, credential);
    const close = (): void => connection.close();
    signal.addEventListener('abort', close, { once: true });
    try {
      await connection.request(SYNC, (writer) => writer.text(path));
      const nodes = new ServiceNodes(connection, path);
      for (let changedPaths: Iterable<string> = [path]; !signal.aborted;) {
        await nodes.readAll(changedPaths);
        yield () => ({ ...nodes.list(), identity });
        changedPaths = await connection.changes();
      }
    } finally {
      signal.removeEventListener('abort', close);
      close();
    }
  }
}

/**
 * ZooKeeper accepts any password, and treats each as another identity. The hash is slow and short,
 * so that it does not reveal the password.
 */
function describeIdentity(credential: string, salt: string): string {
  if (credential === '') return 'anonymous';
  const hash = scryptSync(credential, salt, 3).toString('hex');
  return `user ${credential.split(':')[0]} with password hash ${hash}`;
}

/**
 * The instances of a service by node name. The value is undefined if the node could not be parsed
 * as an instance.
 */
type InstancesByNode = Map<string, InstanceSpec | undefined>;

interface Service {
  readonly isDubbo: boolean;
  readonly instances: InstancesByNode;
}

class ServiceNodes {
  readonly #connection: ZooKeeperConnection;
  readonly #rootPath: string;
  readonly #services = new Map<string, Service>();

  constructor(connection: ZooKeeperConnection, rootPath: string) {
    this.#connection = connection;
    this.#rootPath = rootPath;
  }

  /**
   * Returns all instances. If any service has Dubbo's layout, nodes in any other layout are
   * ignored, because Dubbo stores metadata next to its services.
   */
  list(): SourceList {
    const services = [...this.#services];
    const dubboServices = services.filter(([, { isDubbo }]) => isDubbo);
    const instances: InstanceSpec[] = [];
    const unusable: string[] = [];
    for (const [service, { instances: instancesByNode }] of dubboServices.length > 0
      ? dubboServices
      : services)
      for (const [name, spec] of instancesByNode) {
        if (spec !== undefined) instances.push(spec);
        else unusable.push(`${service}/${name}: the node contains no server address`);
      }
    return { instances, unusable };
  }

  /** Reads the given paths and any new descendants that are discovered below them. */
  async readAll(paths: Iterable<string>): Promise<void> {
    for (let pendingPaths = [...paths]; pendingPaths.length > 0;) {
      const discoveredPaths: string[] = [];
      await forEachInBatches(pendingPaths, ZOOKEEPER_CONCURRENT_REQUESTS_MAX, async (path) => {
        discoveredPaths.push(...(await this.#read(path)));
      });
      pendingPaths = discoveredPaths;
    }
  }

  /** Reads one node with a single request. Returns the paths to read next. */
  async #read(path: string): Promise<readonly string[]> {
    if (path === this.#rootPath) return this.#readRoot();
    const parent = parentPath(path) ?? path;
    if (parent === this.#rootPath) return this.#readService(path);
    const service = this.#services.get(lastPathSegment(parent));
    if (service?.isDubbo) await this.#readProviders(path);
    else await this.#readInstance(path);
    return [];
  }

  async #readRoot(): Promise<readonly string[]> {
    const names = await this.#getChildren(this.#rootPath);
    // A missing root node is an error, not an empty list: deleting it does not mean that all
    // servers have stopped.
    if (names === undefined)
      throw new Error(`node ${this.#rootPath} does not exist: check the path`);
    const existingNames = new Set(names);
    for (const service of this.#services.keys())
      if (!existingNames.has(service)) this.#services.delete(service);
    const addedNames = names.filter((name) => !this.#services.has(name));
    return addedNames.map((name) => childPath(this.#rootPath, name));
  }

  async #readService(path: string): Promise<readonly string[]> {
    const names = await this.#getChildren(path);
    const service = lastPathSegment(path);
    if (names === undefined) {
      this.#services.delete(service);
      return [];
    }
    const previousInstances: InstancesByNode = this.#services.get(service)?.instances ?? new Map();
    if (hasDubboLayout(names)) {
      this.#services.set(service, { isDubbo: true, instances: previousInstances });
      return [childPath(path, DUBBO_PROVIDERS)];
    }
    const retainedNames = names.filter((name) => previousInstances.has(name));
    const instances: InstancesByNode = new Map(
      retainedNames.map((name) => [name, previousInstances.get(name)]),
    );
    this.#services.set(service, { isDubbo: false, instances });
    return names.filter((name) => !instances.has(name)).map((name) => childPath(path, name));
  }

  async #readProviders(path: string): Promise<void> {
    const urls = (await this.#getChildren(path)) ?? [];
    const service = lastPathSegment(parentPath(path)!);
    const previousInstances = this.#services.get(service)?.instances;
    const parseProvider = (url: string) =>
      previousInstances?.get(url) ?? parseDubboInstance(service, url);
    const instances: InstancesByNode = new Map(urls.map((url) => [url, parseProvider(url)]));
    this.#services.set(service, { isDubbo: true, instances });
  }

  async #readInstance(path: string): Promise<void> {
    const response = await this.#requestWithWatch(GET_DATA, path);
    const [service, name] = [lastPathSegment(parentPath(path)!), lastPathSegment(path)];
    const serviceInstances = this.#services.get(service)?.instances;
    if (response === undefined) serviceInstances?.delete(name);
    else serviceInstances?.set(name, toCuratorCopy(service, name, response.bytes()));
  }

  async #getChildren(path: string): Promise<string[] | undefined> {
    const reader = await this.#requestWithWatch(GET_CHILDREN, path);
    return reader && Array.from({ length: Math.max(0, reader.count()) }, () => reader.text());
  }

  /**
   * Sends a read request that also sets a watch. Returns undefined if the node does not exist; the
   * parent's watch fires when it is created.
   */
  async #requestWithWatch(opcode: number, path: string): Promise<JuteReader | undefined> {
    try {
      return await this.#connection.request(opcode, (writer) => {
        writer.text(path);
        writer.flag(true);
      });
    } catch (error) {
      if (!(error instanceof ZooKeeperError)) throw error;
      if (error.error === NO_NODE) return undefined;
      if (error.error !== NO_AUTH) throw error;
      throw new Error(
        `permission denied to read ${path}: pass credentials as zk://USER:PASSWORD@…`,
      );
    }
  }
}

/** Name of the ZooKeeper node, below a Dubbo service's node, that lists the service's servers. */
const DUBBO_PROVIDERS = 'providers';
const DUBBO_NODES = new Set([DUBBO_PROVIDERS, 'consumers', 'configurators', 'routers']);
/**
 * The Dubbo URL parameters that are copied as tags: of about twenty, those that distinguish the
 * servers of a service.
 */
const DUBBO_TAGS = ['application', 'group', 'version', 'dubbo.tag'];

function hasDubboLayout(children: readonly string[]): boolean {
  return children.some((name) => DUBBO_NODES.has(name));
}

/** Returns the spec for the copy of a Curator node, or undefined if it is not an instance. */
function toCuratorCopy(service: string, id: string, data: Uint8Array): InstanceSpec | undefined {
  const spec = decodeSpec(service, id, data);
  if (spec === undefined) return undefined;
  // A registration cannot be marked as a suspect.
  const state = spec.marker ? 'DOWN' : spec.state;
  return { ...spec, state, curatorFields: readCuratorFields(spec, data) };
}

/** Parses a Dubbo provider node, whose `name` is the URL-encoded provider URL. */
export function parseDubboInstance(service: string, name: string): InstanceSpec | undefined {
  const url = parseProviderUrl(name);
  if (url === undefined || url.port === '') return undefined;
  const getParam = (key: string): string => url.searchParams.get(key) ?? '';
  const tags = DUBBO_TAGS.map((key) => [key, getParam(key)]).filter(([, value]) => value !== '');
  const address = url.hostname.replace(/^\[(.*)\]$/, '$1');
  const isDisabled = getParam('disabled') === 'true' || getParam('enabled') === 'false';
  return applySpecDefaults({
    service,
    // One server may offer a service in several groups and versions.
    id: [address, url.port, getParam('group'), getParam('version')]
      .filter((part) => part !== '')
      .join('-'),
    address,
    port: Number(url.port),
    protocol: url.protocol.slice(0, -1),
    basePath: url.pathname,
    weight: parseUnsignedInteger(getParam('weight')),
    tags: Object.fromEntries(tags),
    state: isDisabled ? 'DOWN' : 'UP',
    registeredAt: parseUnsignedInteger(getParam('timestamp')),
  });
}

function parseProviderUrl(name: string): URL | undefined {
  try {
    return new URL(decodeURIComponent(name));
  } catch {
    return undefined;
  }
}
