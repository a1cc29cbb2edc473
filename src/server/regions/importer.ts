/** The member task for regions. While its member leads, it names the region and runs every link. */

import type { Cancel } from '../../common/lib/environment.js';
import { LOCAL_MEMBER_IDENTITY } from '../../common/model/access.js';
import { isRollcallError } from '../../common/model/errors.js';
import { toNamespaceName } from '../../common/model/namespace.js';
import { ROOT } from '../../common/model/path.js';
import type { RegionCommand, RegionLink } from '../../common/model/regions.js';
import { createFaultHandler } from '../../protocols/api/fault-isolation.js';
import { withLocalClient } from '../../protocols/api/local-client.js';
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
    this.#runLinks(term === 0 ? [] : roots, term);
  }

  #name(region: string, term: number): void {
    this.#namedInTerm = term;
    this.#write(ROOT, { kind: 'nameRegion', region }).catch((error) => {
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
    return new LinkImporter(link, {
      time,
      connect: () => this.#options.connect({ region, endpoints, namespace: toNamespaceName(root) }),
      getImport: (service) => member.regions.getImport(root, region, service),
      getDrainWaitMs: (service) => member.readers.waitMs(root, service),
      listCopies: (service) => member.regions.listCopies(root, region, service),
      write: (batch) =>
        this.#write(root, { kind: 'updateImports', region, term, revision, ...batch }),
      // A typed error means that the link or the leader has changed, or that the cluster is busy.
      onError: (error) => void (isRollcallError(error) || this.#onFault(error)),
    });
  }

  #write(root: string, body: RegionCommand): Promise<unknown> {
    const { service, time: deps } = this.#context;
    const principal = { identities: [LOCAL_MEMBER_IDENTITY], namespace: toNamespaceName(root) };
    return withLocalClient(
      { service, deps, onFault: this.#onFault },
      { principal, timeoutMs: 0 },
      (client) => client.write(body, 0),
    );
  }
}
