/**
 * Mirror source that reads Kubernetes Services through a watch on their EndpointSlices. It relists
 * after each watch, so it depends neither on how long the API server retains changes nor on
 * detecting a dead connection. That also covers a restored API server, which accepts a watch from a
 * resource version in its future and then sends no events.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { asString, parseObject } from '../../../common/codec/untrusted-json.js';
import {
  KUBERNETES_LIST_CHARACTERS_MAX,
  KUBERNETES_PAGES_MAX,
} from '../../../common/model/client-limits.js';
import { type DirectRequest, fetchDirectly } from '../../../common/security/direct-fetch.js';
import { loadServiceAccountCredentials } from '../../../common/security/kubernetes-service-account.js';
import { EXPORT_LINE_BYTES_MAX } from '../../limits.js';
import {
  type EndpointSlice,
  EndpointSliceCache,
  type KubernetesService,
  type SliceEvent,
} from './kubernetes-slices.js';
import { toDigest } from './source-identity.js';
import {
  decodeBodyStream,
  type MirrorSource,
  readBodyUpTo,
  type SourceListReader,
} from './source-interface.js';

const NO_SERVICE_ACCOUNT_HINT =
  'run this in a pod that has a service account, or use the address of a local kubectl proxy';
/** A list fails if the API server sends nothing for this long. */
const REQUEST_TIMEOUT_MS = 20_000;
/** A dead connection is detected after at most this timeout plus `WATCH_MARGIN_MS`. */
const WATCH_TIMEOUT_S = 25;
const WATCH_MARGIN_MS = 5_000;
/** Number of objects per list page. Each slice has up to 1000 endpoints. */
const PAGE_SIZE = 500;
/** Maximum number of characters to read from an error response. */
const ERROR_BODY_CHARACTERS_MAX = 4096;
/**
 * Minimum time between two list requests, in case the API server closes every watch immediately.
 */
const LIST_PAUSE_MS = 1_000;

const API_PATHS = { endpointslices: '/apis/discovery.k8s.io/v1', services: '/api/v1' };
type Resource = keyof typeof API_PATHS;

class PermissionError extends Error {}

interface Page<Item> {
  readonly metadata: { readonly resourceVersion: string; readonly continue?: string };
  readonly items?: readonly Item[] | null;
}

export class KubernetesSource implements MirrorSource {
  readonly name: string;
  /**
   * How long a pod may be missing before it is deregistered. When Kubernetes moves pods between
   * EndpointSlices, some are in none for up to 13 ms.
   */
  readonly graceMs = 1_000;
  readonly #endpoint: string;
  readonly #namespace: string;
  readonly #serviceAccountDir: string | undefined;
  /** It outlasts a failed watch, because it remembers what the slices no longer show. */
  readonly #slices: EndpointSliceCache;

  /**
   * `namespace` is empty for all namespaces. `serviceAccountDir` contains the credentials; it is
   * undefined when connecting through `kubectl proxy`, which authenticates by itself.
   */
  constructor(endpoint: string, namespace: string, serviceAccountDir: string | undefined) {
    this.name = `kubernetes://${endpoint}/${namespace}`;
    this.#endpoint = endpoint;
    this.#namespace = namespace;
    this.#serviceAccountDir = serviceAccountDir;
    this.#slices = new EndpointSliceCache(namespace === '');
  }

  async *watch(signal: AbortSignal): AsyncGenerator<SourceListReader> {
    const slices = this.#slices;
    while (!signal.aborted) {
      const pause = sleep(LIST_PAUSE_MS, undefined, { signal });
      pause.catch(() => {});
      const identity = await this.#readIdentity();
      const { items, version } = await this.#list<EndpointSlice>('endpointslices', signal);
      slices.replace(items);
      if (slices.dependsOnServices) await this.#readServices(signal);
      const readList: SourceListReader = (...catalog) => ({ ...slices.list(...catalog), identity });
      yield readList;
      for await (const event of this.#watch(version, signal)) {
        // The API server no longer has the changes since this resource version, so relist.
        if (event.type === 'ERROR') break;
        slices.applyEvent(event);
        if (slices.awaitsService(event.object)) await this.#readServices(signal);
        yield readList;
      }
      await pause;
    }
  }

  /** Returns the subject of the token, which stays the same when Kubernetes rotates the token. */
  async #readIdentity(): Promise<string> {
    if (this.#serviceAccountDir === undefined) return 'the user of kubectl proxy';
    const { headers } = await loadServiceAccountCredentials(
      this.#serviceAccountDir,
      NO_SERVICE_ACCOUNT_HINT,
    );
    const bearer = headers!.authorization!;
    const claims = parseObject(Buffer.from(bearer.split('.')[1] ?? '', 'base64url'));
    return asString(claims?.sub) ?? `token ${toDigest(bearer)}`;
  }

  /** If listing Services is forbidden, the ports of the EndpointSlices alone decide. */
  async #readServices(signal: AbortSignal): Promise<void> {
    try {
      this.#slices.setServices((await this.#list<KubernetesService>('services', signal)).items);
    } catch (error) {
      if (!(error instanceof PermissionError)) throw error;
      this.#slices.setServices([]);
    }
  }

  async #list<Item>(
    resource: Resource,
    signal: AbortSignal,
  ): Promise<{ items: readonly Item[]; version: string }> {
    let items: readonly Item[] = [];
    let continueToken = '';
    let charactersLeft = KUBERNETES_LIST_CHARACTERS_MAX;
    for (let pages = 0; pages < KUBERNETES_PAGES_MAX && charactersLeft > 0; pages++) {
      const query = `limit=${PAGE_SIZE}&continue=${encodeURIComponent(continueToken)}`;
      const text = await readBodyUpTo(
        await this.#request(resource, query, { signal, idleTimeoutMs: REQUEST_TIMEOUT_MS }),
        charactersLeft,
      );
      charactersLeft -= text.length;
      if (charactersLeft <= 0) break;
      const page = JSON.parse(text) as Page<Item>;
      items = items.concat(page.items ?? []);
      continueToken = page.metadata.continue ?? '';
      if (continueToken === '') return { items, version: page.metadata.resourceVersion };
    }
    throw new Error(`its list of ${resource} exceeds the size limit`);
  }

  async *#watch(version: string, signal: AbortSignal): AsyncGenerator<SliceEvent> {
    const query = `watch=1&timeoutSeconds=${WATCH_TIMEOUT_S}&resourceVersion=${version}`;
    const timeout = AbortSignal.timeout(WATCH_TIMEOUT_S * 1000 + WATCH_MARGIN_MS);
    const response = await this.#request('endpointslices', query, {
      signal: AbortSignal.any([signal, timeout]),
    });
    let partialLine = '';
    let charactersLeft = KUBERNETES_LIST_CHARACTERS_MAX;
    for await (const text of readUntilError(response)) {
      const lines = (partialLine + text).split('\n');
      partialLine = lines.pop()!;
      for (const line of lines) yield JSON.parse(line) as SliceEvent;
      if (partialLine.length > EXPORT_LINE_BYTES_MAX)
        throw new Error('its watch sent a line that exceeds the size limit');
      charactersLeft -= text.length;
      // Bound memory use by ending the watch. The next list replaces the whole cache and drops
      // deleted slices.
      if (charactersLeft <= 0) return;
    }
  }

  async #request(resource: Resource, query: string, options: DirectRequest): Promise<Response> {
    const namespacePath = this.#namespace === '' ? '' : `namespaces/${this.#namespace}/`;
    const path = `${API_PATHS[resource]}/${namespacePath}${resource}?${query}`;
    const response = await this.#fetch(path, options);
    if (response.ok) return response;
    const reason = extractErrorMessage(await readBodyUpTo(response, ERROR_BODY_CHARACTERS_MAX));
    if (response.status === 403)
      throw new PermissionError(
        `permission denied; get, list and watch on ${resource} are required: ${reason}`,
      );
    throw new Error(`it responded with status ${response.status}: ${reason}`);
  }

  async #fetch(path: string, options: DirectRequest): Promise<Response> {
    const hostAndPath = `${this.#endpoint}${path}`;
    if (this.#serviceAccountDir === undefined)
      return fetchDirectly(`http://${hostAndPath}`, options);
    return fetchDirectly(`https://${hostAndPath}`, {
      ...options,
      ...(await loadServiceAccountCredentials(this.#serviceAccountDir, NO_SERVICE_ACCOUNT_HINT)),
    });
  }
}

/**
 * Yields the response body and ends quietly on a stream error. If the API server has a problem, the
 * next request reports it.
 */
async function* readUntilError(response: Response): AsyncGenerator<string> {
  try {
    yield* decodeBodyStream(response);
  } catch {}
}

/**
 * Returns the message of a Kubernetes JSON error, or the raw body if a proxy responded with plain
 * text.
 */
function extractErrorMessage(body: string): string {
  try {
    return (JSON.parse(body) as { message: string }).message;
  } catch {
    return body.trim();
  }
}
