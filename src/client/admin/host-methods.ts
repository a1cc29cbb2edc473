/** The admin methods for hosts, and the dry run of a drain. */
import type * as wire from '../../common/gen/index.js';
import { check } from '../../common/model/check-options.js';
import { type Host, toHostKey } from '../../common/model/hosts.js';
import { asRevision } from '../../common/model/id-types.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import { fromInstanceMessage } from '../../common/rpc/proto-conversions.js';
import { toPlainMessage } from '../../common/rpc/protobuf-schema.js';
import { services } from '../../common/rpc/service-definitions.js';
import { checkObject, checkOptions } from '../core/validate-arguments.js';
import type * as api from '../types.js';
import type { AdminRpc } from './admin-rpc.js';

type HostMethod = 'hosts' | 'host' | 'drainHost' | 'undrainHost' | 'removeHost' | 'previewDrain';

export function createHostMethods(rpc: AdminRpc): Pick<api.Admin, HostMethod> {
  return {
    async hosts(options = {}) {
      checkOptions('hosts', options);
      const { recordsOnly = false, refusedService, ...callOptions } = options;
      // The API reads an empty name as no filter, and would list every host.
      check('refusedService', refusedService !== '', 'a non-empty string');
      return readHosts(rpc, { recordsOnly, refusedService }, callOptions);
    },
    async host(name, options = {}) {
      check('host', typeof name === 'string' && name !== '', 'a non-empty string');
      return (await readHosts(rpc, { host: name }, options))[0];
    },
    async drainHost(host, options = {}) {
      checkOptions('admin drain', options);
      const { until, force } = options;
      return (await rpc.write(services.Catalog.DrainHost, { host, until, force }, options))
        .revision;
    },
    async undrainHost(host, options = {}) {
      checkOptions('admin write', options);
      return (await rpc.write(services.Catalog.UndrainHost, { host }, options)).revision;
    },
    async removeHost(host, options = {}) {
      checkOptions('admin write', options);
      return (await rpc.write(services.Catalog.RemoveHost, { host }, options, 'once')).revision;
    },
    async previewDrain(target, options = {}) {
      checkObject('target', target);
      checkOptions('drain target', target);
      checkOptions('admin read', options);
      const request = { ...target, ...rpc.readOptions(options) };
      const { host, impacts } = await rpc.read(services.Catalog.PreviewDrain, request, options);
      return { host, impacts };
    },
  };
}

async function readHosts(
  rpc: AdminRpc,
  filter: Outgoing<wire.HostsRequest>,
  options: api.CallOptions,
): Promise<Host[]> {
  checkOptions('admin read', options);
  const hosts: Host[] = [];
  for (let after = ''; ;) {
    const request = { ...filter, after, ...rpc.readOptions(options) };
    const page = await rpc.readMessage(services.Catalog.Hosts, request, options);
    const added = page.hosts.map(fromHostMessage);
    const [last, first] = [hosts.at(-1), added[0]];
    // Only the last host of a page can continue on the next one.
    if (last && first && toHostKey(last.name) === toHostKey(first.name))
      added[0] = { ...first, instances: [...hosts.pop()!.instances, ...first.instances] };
    hosts.push(...added);
    if (page.nextAfter === '') return hosts;
    after = page.nextAfter;
  }
}

function fromHostMessage({ name, agents, drain, instances }: wire.Host): Host {
  const host = {
    name,
    agents: agents.map(toPlainMessage),
    instances: instances.map(fromInstanceMessage),
  };
  if (drain === undefined) return host;
  return { ...host, drain: { ...toPlainMessage(drain), revision: asRevision(drain.revision) } };
}
