/**
 * Runs a command that only reads against one member's last state, for an operator who must
 * investigate while the cluster has no quorum.
 */
import type { Admin, CallOptions, Client, MemberStatusView } from '../client/index.js';
import { describeDuration } from '../common/format/units.js';
import { isRollcallError } from '../common/model/errors.js';
import { Exit } from './errors.js';
import { note, printable } from './output.js';

/** It is short because members respond from memory. */
const STATUS_TIMEOUT_MS = 1_000;

/**
 * Runs `action` on the member at `endpoints` that has the newest state. The caller reports the
 * outage afterwards, so a failure here is only noted.
 */
export async function showStaleState(
  endpoints: readonly string[],
  connect: (endpoint: string) => Promise<Client>,
  action: (client: Client) => Promise<void>,
): Promise<void> {
  const candidates = await Promise.all(endpoints.map((it) => connectToMember(connect, it)));
  const members = candidates.filter((member) => member !== undefined);
  try {
    const [newest] = members.sort((a, b) => b.status.appliedIndex - a.status.appliedIndex);
    if (newest === undefined) return;
    note(printable(describeStaleness(newest.status)));
    await action(withSessionReads(newest.client));
  } catch (error) {
    if (!(error instanceof Exit || isRollcallError(error))) throw error;
    note(printable(`in that state: ${error.message}`));
  } finally {
    await Promise.all(members.map(({ client }) => client.close()));
  }
}

async function connectToMember(connect: (endpoint: string) => Promise<Client>, endpoint: string) {
  const client = await connect(endpoint);
  const status = await client.status({ timeoutMs: STATUS_TIMEOUT_MS }).catch(() => client.close());
  return status ? { client, status } : undefined;
}

function describeStaleness({ name, confirmationAgeMs, uptimeMs }: MemberStatusView): string {
  const age =
    confirmationAgeMs === Number.MAX_SAFE_INTEGER
      ? `from before its start ${describeDuration(uptimeMs)} ago`
      : `confirmed ${describeDuration(confirmationAgeMs)} ago`;
  return `STALE: this is the last state of ${name}, ${age}`;
}

/** Returns a client whose reads need no leader. A read that is not listed here still needs one. */
function withSessionReads(client: Client): Client {
  const { admin } = client;
  const local = <Options extends CallOptions>(options?: Options) => ({
    ...options,
    consistency: 'session' as const,
  });
  const adminReads: Partial<Admin> = {
    audit: (options) => admin.audit(local(options)),
    departures: (service, options) => admin.departures(service, local(options)),
    explain: (service, options) => admin.explain(service, local(options)),
    host: (name, options) => admin.host(name, local(options)),
    hosts: (options) => admin.hosts(local(options)),
    overrides: (options) => admin.overrides(local(options)),
    queues: (options) => admin.queues(local(options)),
    regions: (options) => admin.regions(local(options)),
    service: (service, options) => admin.service(service, local(options)),
    session: (id, options) => admin.session(id, local(options)),
    sessions: (options) => admin.sessions(local(options)),
    suspects: (service, options) => admin.suspects(service, local(options)),
  };
  const reads: Partial<Client> = {
    admin: { ...admin, ...adminReads },
    get: (path, options) => client.get(path, local(options)),
    instances: (service, options) => client.instances(service, local(options)),
    list: (path, options) => client.list(path, local(options)),
    services: (options) => client.services(local(options)),
  };
  return new Proxy(client, {
    get(_, name: keyof Client) {
      const member = reads[name] ?? client[name];
      return typeof member === 'function' ? member.bind(client) : member;
    },
  });
}
