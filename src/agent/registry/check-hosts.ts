/**
 * Gives path checks the Host that the proxy sends, which depends on `proxy.rewriteHost`. The setting
 * is polled, because a subscription would send every instance of a service to all of its hosts.
 */

import { OFF, ON, PROXY_FIELDS } from '../../common/codec/balancing-fields.js';
import { servicePath } from '../../common/codec/instance.js';
import { decodeServiceNode } from '../../common/codec/service-node.js';
import type { Check } from '../../common/health/check-loop.js';
import type { ProbeMemory } from '../../common/health/default-probe.js';
import { LruCache } from '../../common/lib/collections/lru-cache.js';
import { formatHostPort, toHostLabel } from '../../common/lib/net/address.js';
import { isRollcallError } from '../../common/model/errors.js';
import type { Probe } from '../../common/model/health-check.js';
import type { Instance } from '../../common/model/instance.js';
import { needsOwnHost, PROXY_HOST } from '../host-header.js';
import { INSTANCES_MAX, SETTING_REFRESH_MS, SETTING_TIMEOUT_MS } from './limits.js';
import type { RegistryContext } from './registry-deps.js';

interface Setting {
  /** Undefined until the cluster has answered. */
  value?: string;
  refreshAtMs: number;
  pendingRead?: Promise<void> | undefined;
}

export class CheckHosts {
  readonly #context: RegistryContext;
  readonly #settings = new LruCache<string, Setting>(INSTANCES_MAX);

  constructor(context: RegistryContext) {
    this.#context = context;
  }

  /** While the setting is unknown, either Host may pass, so that an outage fails no instance. */
  async loadCheck(
    probe: Probe,
    instance: Pick<Instance, 'service' | 'protocol' | 'address' | 'port'>,
    memory?: ProbeMemory,
  ): Promise<Check> {
    const { loadCheck } = this.#context;
    const { target } = probe;
    if (target.kind !== 'http' || target.headers.host?.[0] !== PROXY_HOST)
      return loadCheck(probe, memory);
    const load = (rewriteHost: string): Promise<Check> => {
      const host = needsOwnHost(instance, rewriteHost)
        ? formatHostPort(instance.address, instance.port)
        : `${toHostLabel(instance.service)}.rollcall.internal`;
      const headers = { ...target.headers, host: [host] };
      return loadCheck({ ...probe, target: { ...target, headers } });
    };
    const setting = await this.#getSetting(instance.service);
    const { value } = setting;
    const check = await load(value ?? OFF);
    return async (signal) => {
      const result = await check(signal);
      if (result.status === 'passing' || result.connectFailed) return result;
      // The server may have rejected the Host because the setting has changed.
      setting.refreshAtMs = 0;
      return value === undefined ? (await load(ON))(signal) : result;
    };
  }

  async #getSetting(service: string): Promise<Setting> {
    const setting = this.#settings.getOrInsertComputed(service, () => ({ refreshAtMs: 0 }));
    if (this.#context.time.nowMs() >= setting.refreshAtMs)
      setting.pendingRead ??= this.#read(service, setting).finally(() => {
        setting.pendingRead = undefined;
      });
    await setting.pendingRead;
    return setting;
  }

  async #read(service: string, setting: Setting): Promise<void> {
    const { client, time } = this.#context;
    setting.refreshAtMs = time.nowMs() + SETTING_REFRESH_MS;
    try {
      const node = await client.get(servicePath(service), { timeoutMs: SETTING_TIMEOUT_MS });
      setting.value = decodeServiceNode(node?.data).fields[PROXY_FIELDS.rewriteHost] ?? '';
    } catch (error) {
      // The last value stays in effect. A token that may only register gets the default.
      if (isRollcallError(error, 'DENIED')) setting.value ??= '';
    }
  }
}
