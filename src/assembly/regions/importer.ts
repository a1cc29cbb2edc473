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

type ImporterContext = Pick<MemberTaskContext, 'service' | 'logger' | 'time' | 'whileLeading'>;

/** The interval at which the leader reads the links, and advances their timeouts. */
const TICK_MS = 200;
/** The interval in a cluster without links, which should cost an idle leader nothing. */
const IDLE_TICK_MS = 1_000;

export function startImporter(context: ImporterContext, options: ImporterOptions): Cancel {
  return context.whileLeading((term) => {
    const importer = new Importer(context, options, term);
    return () => importer.close();
  });
}

/** Runs for one term as the leader. */
class Importer {
  readonly #context: ImporterContext;
  readonly #options: ImporterOptions;
  readonly #term: number;
  readonly #onFault: ReturnType<typeof createFaultHandler>;
  /** By the revision of their link. */
  readonly #links = new Map<number, LinkImporter>();
  /** True once the name is proposed, unless that has failed in a way that a retry can fix. */
  #hasProposedName = false;
  #cancelTick: Cancel;

  constructor(context: ImporterContext, options: ImporterOptions, term: number) {
    this.#context = context;
    this.#options = options;
    this.#term = term;
    this.#onFault = createFaultHandler(context.logger, 'failed to import from another region');
    this.#cancelTick = context.time.after(0, () => this.#tick());
  }

  close(): void {
    this.#cancelTick();
    for (const link of this.#links.values()) link.close();
  }

  #tick(): void {
    const { service, time } = this.#context;
    const { region = service.regions.localName } = this.#options;
    const needsName = region !== service.regions.localName;
    const roots = service.regions.listRoots();
    const hasWork = needsName || roots.length > 0;
    this.#cancelTick = time.after(hasWork ? TICK_MS : IDLE_TICK_MS, () => this.#tick());
    if (needsName && !this.#hasProposedName) this.#proposeName(region);
    this.#runLinks(roots);
  }

  #proposeName(region: string): void {
    this.#hasProposedName = true;
    this.#call(ROOT, (client) => client.write({ kind: 'nameRegion', region }, 0)).catch((error) => {
      if (!isRollcallError(error, 'INVALID_ARGUMENT')) this.#hasProposedName = false;
      else this.#context.logger.error({ event: 'config.ignored', region }, error.message);
    });
  }

  #runLinks(roots: readonly string[]): void {
    const obsolete = new Set(this.#links.keys());
    for (const root of roots)
      for (const link of this.#context.service.regions.listLinks(root)) {
        const { revision } = link;
        if (!obsolete.delete(revision)) this.#links.set(revision, this.#startLink(root, link));
        this.#links.get(revision)!.tick();
      }
    for (const revision of obsolete) {
      this.#links.get(revision)!.close();
      this.#links.delete(revision);
    }
  }

  #startLink(root: string, link: RegionLink): LinkImporter {
    const { service: member, time } = this.#context;
    const { region, endpoints, revision } = link;
    const header = { kind: 'updateImports', region, term: this.#term, revision } as const;
    return new LinkImporter(link, {
      time,
      connect: () => this.#options.connect({ region, endpoints, namespace: toNamespaceName(root) }),
      getImport: (service) => member.regions.getImport(root, region, service),
      getLag: (service) =>
        member.drainWaits.getImportLag(root, service, {
          region: member.regions.localName,
          isFailover: Boolean(member.regions.getImport(root, region, service)?.selectedSince),
        }),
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
