/** The xDS backend of a member, which reads its own tree and applies its access rules. */

import type { CatalogState, CatalogWaitOptions } from '../../common/catalog/catalog-reader.js';
import { toReportBatches } from '../../common/catalog/load-reports.js';
import type { SubscriberStatus } from '../../common/model/subscribers.js';
import type { MemberApi } from '../../server/member/member-api.js';
import type { CatalogCache } from '../api/cache/catalog-cache.js';
import type { Principal } from '../api/member-fanout.js';
import type { ProtocolContext } from '../api/protocol-adapter.js';
import { type AuthContext, withAuthentication } from '../grpc-common/auth-interceptor.js';
import { getIdentities } from '../grpc-common/principal.js';
import type { AnyCall } from '../grpc-common/recovery-interceptor.js';
import type { CallReporter, ServiceWatch, XdsBackend, XdsClient } from './backend.js';
import { ISOLATED_AFTER_MS } from './limits.js';

export class MemberXdsBackend implements XdsBackend {
  readonly #service: MemberApi;
  readonly #namespace: string | undefined;
  readonly #authContext: AuthContext;
  readonly #catalogCache: CatalogCache;

  constructor({ service, api, namespace, time: deps }: ProtocolContext) {
    this.#service = service;
    this.#namespace = namespace;
    this.#authContext = { ...api, service, deps };
    this.#catalogCache = api.catalogCache;
  }

  authenticate(
    call: AnyCall,
    authorization: string | undefined,
    onAuthenticated: (principal: Principal) => void,
  ): void {
    const handler = () => onAuthenticated({ identities: getIdentities(call) });
    withAuthentication(handler, this.#authContext, () => authorization)(call);
  }

  watchService(service: string, { principal }: XdsClient, onChange: () => void): ServiceWatch {
    return this.#catalogCache.watch(
      service,
      { ...principal, namespace: this.#namespace },
      onChange,
    );
  }

  waitForCatalog({ principal }: XdsClient, wait: CatalogWaitOptions): Promise<CatalogState> {
    return this.#catalogCache.waitForAnyChange({ ...principal, namespace: this.#namespace }, wait);
  }

  getEpochAgeMs(): number {
    return this.#service.status().epochAgeMs;
  }

  /** The member checks the `report` permission, as for any other caller. */
  openCallReporter({ principal, node }: XdsClient): CallReporter {
    const sink = { deliver: () => {}, unsentBytes: () => 0 };
    const attachment = this.#service.attach({ ...principal, ordered: false }, sink);
    attachment.submit([{ type: 'label', label: node.id }]);
    return {
      report: (reports) =>
        attachment.submit(
          toReportBatches(reports).map((services) => ({ type: 'calls', services })),
        ),
      close: () => attachment.close('local'),
    };
  }

  trackSubscriber({ principal }: XdsClient, getStatus: () => SubscriberStatus): () => void {
    return this.#service.trackSubscriber(principal, getStatus);
  }

  isIsolated(): boolean {
    const { isQuarantined, isCorrupt } = this.#service.status();
    return isQuarantined || isCorrupt || this.#service.leaderContact().ageMs >= ISOLATED_AFTER_MS;
  }
}
