/** The member task for regions. While its member leads, it names the region and runs every link. */

import type { Cancel } from '../../common/lib/environment.js';
import { LOCAL_MEMBER_IDENTITY } from '../../common/model/access.js';
import { isRollcallError } from '../../common/model/errors.js';
import { toNamespaceName } from '../../common/model/namespace.js';
import { ROOT } from '../../common/model/path.js';
import type { RegionLink } from '../../common/model/regions.js';
import { createFaultHandler } from '../../protocols/api/fault-isolation.js';
import { type LocalClient, withLocalClient } from '../../protocols/api/local-client.js';
import type { MemberTaskContext } from '../../protocols/api/protocol-adapter.js';
import { LinkImporter } from './link-importer.js';
import type { RemoteClient } from './remote-region.js';

export interface RemoteTarget extends Pick<RegionLink, 'region' | 'endpoints'> {
  /** Empty for the default namespace. */
  readonly namespace: string;
}

export interface ImporterOptions {
  /** The configured name of this cluster's region. Default: the name that the cluster has. */
  readonly region?: string | undefined;
  connect(target: RemoteTarget): Promise<RemoteClient>;
}

type ImporterContext = Pick<MemberTaskContext, 'service' | 'logger' | 'time'>;

const TICK_MS = 200;
/** The interval in a cluster without links, which should cost an idle member nothing. */
const IDLE_TICK_MS = 1_000;
/** The interval until the region has its name, without which lookups that name it fail. */
const NAMING_TICK_MS = 20;

export function startImporter(context: ImporterContext, options: ImporterOptions): Cancel {
  const importer = new Importer(context, options);
  return () => importer.close();
}

class Importer {
  readonly #context: ImporterContext;
  readonly #options: ImporterOptions;
  readonly #onFault: ReturnType<typeof createFaultHandler>;
  /** By the term and the revision of their link. */
  readonly #links = new Map<string, LinkImporter>();
  /** The term in which this member last proposed its name. */
  #namedInTerm = 0;
  /** Links wait for a linearizable read, because a new leader may not have applied their epochs. */
  #barrier = { term: 0, isPassed: false };
  #cancelTick: Cancel | undefined;

  constructor(context: ImporterContext, options: ImporterOptions) {
    this.#context = context;
    this.#options = options;
    this.#onFault = createFaultHandler(context.logger, 'failed to import from another region');
    this.#tick();
  }

  close(): void {
    this.#cancelTick?.();
    for (const link of this.#links.values()) link.close();
  }

  #tick(): void {
    const { service, time } = this.#context;
    const { region = service.regions.localName } = this.#options;
    const needsName = region !== service.regions.localName;
    const roots = service.regions.listRoots();
    const { leader, hasQuorum } = service.leaderContact();
    const hasWork = needsName || roots.length > 0;
    const intervalMs = needsName && !hasQuorum ? NAMING_TICK_MS : hasWork ? TICK_MS : IDLE_TICK_MS;
    this.#cancelTick = time.after(intervalMs, () => this.#tick());
    const term = hasWork && leader === 'self' ? service.status().self.term : 0;
    if (needsName && term > this.#namedInTerm) this.#name(region, term);
    if (term !== this.#barrier.term) this.#startBarrier(term);
    this.#runLinks(this.#barrier.isPassed ? roots : [], term);
  }

  #startBarrier(term: number): void {
    const barrier = { term, isPassed: false };
    this.#barrier = barrier;
    if (term === 0) return;
    this.#call(ROOT, (client) => client.read({ type: 'stat', path: ROOT })).then(
      () => Object.assign(barrier, { isPassed: true }),
      () => Object.assign(barrier, { term: 0 }),
    );
  }

  #name(region: string, term: number): void {
    this.#namedInTerm = term;
    this.#call(ROOT, (client) => client.write({ kind: 'nameRegion', region }, 0)).catch((error) => {
      if (!isRollcallError(error, 'INVALID_ARGUMENT')) this.#namedInTerm = 0;
      else this.#context.logger.error({ event: 'config.ignored', region }, error.message);
    });
  }

  #runLinks(roots: readonly string[], term: number): void {
    const obsolete = new Set(this.#links.keys());
    for (const root of roots)
      for (const link of this.#context.service.regions.listLinks(root)) {
        const key = `${term} ${link.revision}`;
        if (!obsolete.delete(key)) this.#links.set(key, this.#startLink(root, link, term));
        this.#links.get(key)!.tick();
      }
    for (const key of obsolete) {
      this.#links.get(key)!.close();
      this.#links.delete(key);
    }
  }

  #startLink(root: string, link: RegionLink, term: number): LinkImporter {
    const { service: member, time } = this.#context;
    const { region, endpoints, revision } = link;
    const header = { kind: 'updateImports', region, term, revision } as const;
    return new LinkImporter(link, {
      time,
      connect: () => this.#options.connect({ region, endpoints, namespace: toNamespaceName(root) }),
      getImport: (service) => member.regions.getImport(root, region, service),
      getDrainWaitMs: (service) => member.readers.waitMs(root, service),
      listCopies: (service) => member.regions.listCopies(root, region, service),
      write: (batch) => this.#call(root, (client) => client.write({ ...header, ...batch }, 0)),
      // A typed error means that the link or the leader has changed, or that the cluster is busy.
      onError: (error) => void (isRollcallError(error) || this.#onFault(error)),
    });
  }

  #call(root: string, action: (client: LocalClient) => Promise<unknown>): Promise<unknown> {
    const { service, time: deps } = this.#context;
    const principal = { identities: [LOCAL_MEMBER_IDENTITY], namespace: toNamespaceName(root) };
    const context = { service, deps, onFault: this.#onFault };
    return withLocalClient(context, { principal, timeoutMs: 0 }, action);
  }
}
