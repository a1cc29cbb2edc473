/**
 * Resolves the host names of a member's probes as the system would: by hosts(5), and then by DNS
 * with the search list of resolv.conf(5). It does not call getaddrinfo, which cannot be cancelled and
 * runs in the thread pool that also resolves the peers and writes to disk.
 */
import { Resolver } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import { parseIp } from '../../../common/lib/net/address.js';
import type { Lookup } from './member-policy.js';

/** The time for which the system's files are cached. */
const RELOAD_MS = 5_000;
const NOT_FOUND_CODES: ReadonlySet<string> = new Set(['ENOTFOUND', 'ENODATA', 'EBADNAME']);

type DnsClient = Pick<Resolver, 'resolve4' | 'resolve6'>;

export interface HostLookupDeps {
  nowMs(): number;
  /** Returns the text of a file, or an empty string if it cannot be read. */
  readText(path: string): Promise<string>;
  /** Creates a client of the name servers that are configured now. */
  createDnsClient(): DnsClient;
}

/** The directory that contains `etc`. */
const SYSTEM_ROOT =
  process.platform === 'win32' ? `${process.env.SystemRoot}/System32/drivers` : '';

const SYSTEM_DEPS: HostLookupDeps = {
  nowMs: () => performance.now(),
  readText: (path) => readFile(SYSTEM_ROOT + path, 'utf8').catch(() => ''),
  createDnsClient: () => new Resolver({ timeout: 1_000, tries: 2 }),
};

interface ResolverConfig {
  /** The addresses of each name in lower case. */
  readonly hosts: ReadonlyMap<string, readonly string[]>;
  readonly searchDomains: readonly string[];
  /** A name with at least this many dots is tried before the search list. */
  readonly ndots: number;
  readonly dns: DnsClient;
}

/** The lookup rejects with the code ENOTFOUND, or ETIMEOUT or EAI_AGAIN if name servers fail. */
export function createHostLookup(deps = SYSTEM_DEPS): Lookup {
  let cached: { readonly atMs: number; readonly config: Promise<ResolverConfig> } | undefined;
  return async (name) => {
    const atMs = deps.nowMs();
    if (cached === undefined || atMs - cached.atMs >= RELOAD_MS)
      cached = { atMs, config: loadConfig(deps) };
    const config = await cached.config;
    const key = name.toLowerCase().replace(/\.$/, '');
    // Name servers need not know this name (RFC 6761).
    if (key === 'localhost') return ['127.0.0.1', '::1'];
    return config.hosts.get(key) ?? search(name, config);
  };
}

async function loadConfig(deps: HostLookupDeps): Promise<ResolverConfig> {
  const [hostsText, resolvText] = await Promise.all([
    deps.readText('/etc/hosts'),
    deps.readText('/etc/resolv.conf'),
  ]);
  const hosts = new Map<string, readonly string[]>();
  for (const [address = '', ...names] of splitLines(hostsText.toLowerCase()))
    for (const name of parseIp(address) === undefined ? [] : names)
      hosts.set(name, [...(hosts.get(name) ?? []), address]);
  const lines = splitLines(resolvText);
  const [, ...domains] = lines.findLast(([key]) => key === 'search' || key === 'domain') ?? [];
  const options = lines.filter(([key]) => key === 'options').flat();
  const ndots = options.findLast((option) => /^ndots:\d+$/.test(option))?.split(':')[1] ?? 1;
  const searchDomains = domains.filter((domain) => domain !== '.');
  return { hosts, searchDomains, ndots: Number(ndots), dns: deps.createDnsClient() };
}

/** Splits a file into lines of fields, without comments. */
function splitLines(text: string): string[][] {
  return text.split('\n').map((line) => line.replace(/[#;].*/, '').match(/\S+/g) ?? []);
}

function listCandidates(name: string, { searchDomains, ndots }: ResolverConfig): string[] {
  if (name.endsWith('.')) return [name];
  const qualified = searchDomains.map((domain) => `${name}.${domain}`);
  return name.split('.').length > ndots ? [name, ...qualified] : [...qualified, name];
}

async function search(name: string, config: ResolverConfig): Promise<readonly string[]> {
  let failure = 'ENOTFOUND';
  for (const candidate of listCandidates(name, config)) {
    try {
      return await resolve(candidate, config.dns);
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException;
      if (!NOT_FOUND_CODES.has(code)) failure = code === 'ETIMEOUT' ? code : 'EAI_AGAIN';
      // Name servers that do not respond would not know the next candidate either.
      if (code === 'ETIMEOUT' || code === 'ECONNREFUSED') break;
    }
  }
  throw Object.assign(new Error(`the lookup of ${name} failed`), { code: failure });
}

function resolve(name: string, dns: DnsClient): Promise<string[]> {
  return dns
    .resolve4(name)
    .catch((error) => (error.code === 'ENODATA' ? dns.resolve6(name) : Promise.reject(error)));
}
