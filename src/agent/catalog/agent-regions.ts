/** The name of the agent's region and the state of its imports, as the cluster last reported them. */
import * as v from 'valibot';
import {
  listRegionNames,
  type RegionNames,
  resolveRegion,
} from '../../common/catalog/region-lookup.js';
import type { Cancel } from '../../common/lib/environment.js';
import { RollcallError } from '../../common/model/errors.js';
import {
  DEFAULT_REGION,
  getUnconfirmedMs,
  IMPORT_STATES,
  LOCAL_REGION,
} from '../../common/model/regions.js';
import type { AgentContext } from '../context.js';
import {
  CALL_OPTIONS,
  type CachedReader,
  type ClusterAvailability,
  createCachedReader,
} from './cached-reader.js';

const IMPORT = v.object({
  service: v.string(),
  state: v.picklist(IMPORT_STATES),
  unconfirmedSince: v.number(),
});
/** It omits the fields that change with every update, so that its file is rarely written. */
const REGIONS = v.object({
  local: v.string(),
  links: v.array(v.object({ region: v.string(), imports: v.array(IMPORT) })),
});

const REFRESH_MS_MIN = 2_000;
/** How long a renamed region may keep its old name in responses. */
const REFRESH_MS_MAX = 60_000;

export class AgentRegions {
  readonly cache: CachedReader<v.InferOutput<typeof REGIONS>>;
  readonly #time: AgentContext['time'];
  /** How far the cluster's clock is ahead of this host's. */
  #clockOffsetMs = 0;
  #cancelRefresh: Cancel | undefined;

  constructor(context: AgentContext, getAvailability: () => ClusterAvailability) {
    this.#time = context.time;
    const fetch = async () => {
      const regions = await context.client.admin.regions(CALL_OPTIONS);
      this.#clockOffsetMs = regions.time - this.#time.wallMs();
      return v.parse(REGIONS, regions);
    };
    this.cache = createCachedReader(context, getAvailability, {
      name: 'regions',
      schema: REGIONS,
      fetch,
    });
  }

  /**
   * Loads the stored name, and keeps it up to date, so that it is known in an outage even if no client
   * has needed it before. The interval starts short, because the cluster may be starting too.
   */
  async start(): Promise<void> {
    const refresh = (delayMs: number): void => {
      void this.cache.read();
      this.#cancelRefresh = this.#time.after(delayMs, () =>
        refresh(Math.min(2 * delayMs, REFRESH_MS_MAX)),
      );
    };
    refresh(REFRESH_MS_MIN);
    await this.cache.load();
  }

  stop(): void {
    this.#cancelRefresh?.();
  }

  /** The last known name. It is the default until a member has first responded. */
  get localName(): string {
    return this.cache.peek()?.local ?? DEFAULT_REGION;
  }

  isLocal(region: string | undefined): boolean {
    return region !== undefined && [LOCAL_REGION, this.cache.peek()?.local].includes(region);
  }

  /** Waits for the cluster only if the name is unknown, or a lookup names another region. */
  async getLocalName(named?: string): Promise<string> {
    const isKnown = (await this.cache.load()) !== undefined;
    if (!isKnown || (named && !this.isLocal(named))) await this.cache.read();
    return this.localName;
  }

  /** Resolves to undefined if the cluster has never responded. */
  async findNames(): Promise<RegionNames | undefined> {
    const regions = await this.cache.read();
    return regions && listRegionNames(regions.local, regions.links);
  }

  async listNames(): Promise<RegionNames> {
    const names = await this.findNames();
    if (names === undefined) throw createUnknownError();
    return names;
  }

  listImportedServices(): string[] {
    const links = this.cache.peek()?.links ?? [];
    return links.flatMap(({ imports }) => imports.map(({ service }) => service));
  }

  /** Throws the errors of `RegionReader.resolve`. Returns the age of the copies if they are unconfirmed. */
  check(region: string, service?: string): number | undefined {
    if (this.isLocal(region)) return undefined;
    const regions = this.cache.peek();
    if (regions === undefined) throw createUnknownError();
    const all = regions.links.find((link) => link.region === region)?.imports ?? [];
    const imports = all.filter((entry) => service === undefined || entry.service === service);
    const names = listRegionNames(regions.local, regions.links);
    const result = resolveRegion({ names, region, service, imports });
    if (result instanceof RollcallError) throw result;
    return getUnconfirmedMs(imports, this.#time.wallMs() + this.#clockOffsetMs);
  }
}

function createUnknownError(): RollcallError {
  return new RollcallError(
    'UNAVAILABLE',
    'the agent does not know the regions, because no member has reported them yet: check the cluster with `rollcall status`',
  );
}
