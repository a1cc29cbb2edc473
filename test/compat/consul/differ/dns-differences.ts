/**
 * The known differences of DNS under `consul`. Each turns Consul's response into the one that
 * Rollcall must give, so it allows nothing else. They apply in order.
 */
import type { DifferenceRow } from './difference.js';
import type { DnsRecord, DnsResponse, Query } from './dns-workload.js';

interface DnsDifference extends DifferenceRow {
  /** Returns undefined if the difference does not apply. `ask` sends Consul a changed query. */
  apply(
    response: DnsResponse,
    query: Query,
    ask: (changes: Partial<Query>) => Promise<DnsResponse>,
  ): DnsResponse | undefined | Promise<DnsResponse | undefined>;
}

const record = (name: string, type: string, data: string) => ({ name, type, ttl: 0, data });

const SOA = record('consul', 'SOA', 'ns.consul hostmaster.consul now 3600 600 86400 0');
const EMPTY = { rcode: 'NOERROR', flags: ['aa'], answers: [], authorities: [], additionals: [] };
const NO_DATA: DnsResponse = { ...EMPTY, authorities: [SOA] };
const NXDOMAIN: DnsResponse = { ...NO_DATA, rcode: 'NXDOMAIN' };

function mapRecords(
  response: DnsResponse,
  map: (record: DnsRecord) => DnsRecord | DnsRecord[],
): DnsResponse {
  const { answers, authorities, additionals } = response;
  return {
    ...response,
    answers: answers.flatMap(map),
    authorities: authorities.flatMap(map),
    additionals: additionals.flatMap(map),
  };
}

/** Names that only Rollcall resolves, each with one that has the same records in Consul. */
const ADDITIONAL_NAMES: Readonly<Record<string, string>> = {
  'web.query.consul': 'web.service.consul',
  '_web._udp.service.consul': 'web.service.consul',
  '_web._tcp.consul': 'web.service.consul',
  '_web._tcp.dc1.consul': 'web.service.consul',
  '_web._tcp.dc2.consul': 'web.service.dc2.consul',
  '_web._blue.consul': 'blue.web.service.consul',
  'first.db.service.consul': 'primary.db.service.consul',
  'under-score.service.consul': 'under_score.service.consul',
  'with.dot.service.consul': 'without-dot.service.consul',
  'ns.addr.consul': '7f000001.addr.consul',
};

const INNER_NAME = /^((service|node|addr|query|_tcp|_tcp\.service|dot\.service)\.)?(dc1\.)?consul$/;
const NAME_SERVER = record('ns.addr.consul', 'A', '127.0.0.1');
const ADDRESS_NAME_BY_NODE: Readonly<Record<string, string>> = {
  'c1.node.dc1.consul': '7f000001.addr.dc1.consul',
  'n1.node.dc1.consul': '0a010001.addr.dc1.consul',
};

const isAddress = ({ type }: DnsRecord) => type === 'A' || type === 'AAAA';

/** Rewrites the weight, port and target of each SRV record. */
function mapSrv(
  response: DnsResponse,
  map: (weight: number, port: number, target: string) => readonly [number, number, string],
): DnsResponse {
  return mapRecords(response, (it) => {
    if (it.type !== 'SRV') return it;
    const [priority, weight, port, target] = it.data.split(' ');
    return { ...it, data: [priority, ...map(Number(weight), Number(port), target!)].join(' ') };
  });
}

export const DNS_DIFFERENCES: readonly DnsDifference[] = [
  {
    topic: 'Responses over UDP',
    consul: 'Without EDNS, they have at most three records, and no TC flag.',
    rollcall:
      'They have all records that fit, and the TC flag if any is missing, so that no client takes a part for the whole.',
    // The test checks a truncated response against the complete one.
    apply: (response, { transport }, ask) =>
      transport === 'udp' && response.answers.length >= 3 ? ask({ transport: 'tcp' }) : undefined,
  },
  {
    topic: 'NS queries',
    consul: 'Every name has the NS records of the zone.',
    rollcall:
      'Only the name `consul` has them, because resolvers would take NS records of any other name for a delegation.',
    apply: (_, { name, type }, ask) =>
      type === 'NS' && name !== 'consul' ? ask({ type: 'MX' }) : undefined,
  },
  {
    topic: 'Additional names',
    consul: 'They get NXDOMAIN.',
    rollcall:
      'The [names of the native zone](../reference/dns.md#query-names) resolve too, as do `web.query`, `_web._udp`, and `_web._tcp.consul` for any type.',
    apply: async (_, { name, type }, ask) => {
      const equivalent = ADDITIONAL_NAMES[name];
      if (equivalent === undefined || type === 'SOA') return undefined;
      const response = await ask({ name: equivalent, type: type === 'NS' ? 'MX' : type });
      return mapRecords(response, (it) => (it.name === equivalent ? { ...it, name } : it));
    },
  },
  {
    topic: 'Names with other names below them, such as `service.consul`',
    consul: 'They get NXDOMAIN.',
    rollcall:
      'They get an empty response, because resolvers apply NXDOMAIN to all names below (RFC 8020). For ANY, `consul` has its SOA and NS records.',
    apply: async (response, { name, type }, ask) => {
      if (response.rcode !== 'NXDOMAIN' || !INNER_NAME.test(name)) return undefined;
      if (name !== 'consul' || type !== 'ANY') return NO_DATA;
      const servers = await ask({ type: 'NS' });
      return { ...servers, answers: [SOA, ...servers.answers] };
    },
  },
  {
    topic: 'Nodes and `addr` names that do not exist',
    consul: 'Some types and malformed addresses get an empty response.',
    rollcall: 'They get NXDOMAIN, or SERVFAIL in an unknown datacenter, for every type.',
    apply: async (response, { name }, ask) => {
      if (response.rcode !== 'NOERROR' || response.answers.length > 0) return undefined;
      if (name === '0a0000.addr.consul') return NXDOMAIN;
      const addresses = name.includes('.node.') ? await ask({ type: 'A' }) : response;
      return addresses.rcode === 'NOERROR' || INNER_NAME.test(name) ? undefined : addresses;
    },
  },
  {
    topic: 'Metadata of nodes',
    consul: 'It is in TXT records, also among the additional records.',
    rollcall: 'Only the HTTP API has it.',
    apply: (response) => mapRecords(response, (it) => (it.type === 'TXT' ? [] : it)),
  },
  {
    topic: 'A node with a host name',
    consul: 'It has a CNAME record for A, AAAA and ANY.',
    rollcall:
      'It has a CNAME record for every query type if one of its services has that host name as its address. Otherwise it has no record, because the HTTP API does not reveal the host name either.',
    apply: (_, { name, type }, ask) => {
      if (type === 'SOA') return undefined;
      if (name === 'n3.node.consul') return ask({ type: 'A' });
      return name === 'n5.node.consul' ? NO_DATA : undefined;
    },
  },
  {
    topic: 'A service with both IP addresses and host names',
    consul: 'A type without addresses gets a CNAME record.',
    rollcall:
      'It gets an empty response, because a caching resolver applies a CNAME record to all types.',
    apply: (response, { name }) =>
      name === 'mixed.service.consul' && response.answers[0]?.type === 'CNAME'
        ? NO_DATA
        : undefined,
  },
  {
    topic: 'Addresses of another type than the query',
    consul: 'They are in the answers for `addr` names, for TXT, and after a CNAME record.',
    rollcall: 'They are omitted, as from any other name server.',
    apply: (response, { type }) => {
      const answers = response.answers.filter(
        (it) => !isAddress(it) || [it.type, 'ANY'].includes(type),
      );
      if (answers.length === response.answers.length) return undefined;
      const isAnswered = type === 'CNAME' && answers.length > 0;
      return { ...response, answers, authorities: isAnswered ? [] : [SOA] };
    },
  },
  {
    topic: 'Empty responses for nodes',
    consul: 'They have no SOA record.',
    rollcall: 'They have one, so that resolvers can cache them.',
    apply: ({ rcode, answers }) =>
      rcode === 'NOERROR' && answers.length === 0 ? NO_DATA : undefined,
  },
  {
    topic: 'Name servers',
    consul:
      'They are the nodes of up to three servers, and an SOA response lists them. The SOA record names `ns.consul`, which does not resolve.',
    rollcall:
      'The NS and SOA records name `ns.addr.consul`, which resolves to the members or to the agent.',
    apply: (response, { type }) => {
      const renamed = mapRecords(response, (it) => {
        if (it.type === 'NS') return { ...it, data: NAME_SERVER.name };
        return it.type === 'SOA'
          ? { ...it, data: it.data.replace('ns.consul', NAME_SERVER.name) }
          : it;
      });
      if (type === 'SOA') return { ...renamed, authorities: [], additionals: [] };
      const hasServers = response.answers.some((it) => it.type === 'NS');
      return hasServers ? { ...renamed, additionals: [NAME_SERVER] } : renamed;
    },
  },
  {
    topic: "The SRV target of an instance with its node's address",
    consul: 'It is `NODE.node.dc1.consul`.',
    rollcall: 'It is an `addr` name, which resolves without the catalog and its permissions.',
    apply: (response) => {
      const rename = (name: string) => ADDRESS_NAME_BY_NODE[name] ?? name;
      const additionals = response.additionals.map((it) => ({ ...it, name: rename(it.name) }));
      return mapSrv({ ...response, additionals }, (weight, port, target) => [
        weight,
        port,
        rename(target),
      ]);
    },
  },
  {
    topic: 'Additional records of SRV responses',
    consul: 'They repeat a shared address, and include the addresses of host names under `consul`.',
    rollcall: 'They have each `addr` name once. Clients resolve host names themselves.',
    apply: (response) => {
      const records = response.additionals.filter(({ name }) => name.includes('.addr.'));
      return {
        ...response,
        additionals: [...new Map(records.map((it) => [it.name, it])).values()],
      };
    },
  },
  {
    topic: 'The SRV weight of an instance with a warning',
    consul: 'It is `Weights.Warning`.',
    rollcall: 'It is that of a passing instance, as in all other protocols.',
    apply: (response, { name }) =>
      name === 'warned.service.consul'
        ? mapSrv(response, (_, port, target) => [2, port, target])
        : undefined,
  },
  {
    topic: 'SRV weights',
    consul: 'They are as registered.',
    rollcall:
      'They keep their proportions, but 1 becomes up to 25,600, because HAProxy divides them by 256. Members have the weight 256 and the port 8300.',
    apply: (response, { name }) =>
      mapSrv(response, (weight, port, target) =>
        /^_?consul\./.test(name) ? [256, 8_300, target] : [weight * 25_600, port, target],
      ),
  },
  {
    topic: 'Errors',
    consul: 'A zone transfer gets NOTIMP. NOTIMP and SERVFAIL have the AA flag.',
    rollcall:
      'A zone transfer gets REFUSED. REFUSED and SERVFAIL have no AA flag, because they say nothing about the name.',
    apply: ({ rcode }, { type }) => {
      if (type === 'AXFR') return { ...EMPTY, rcode: 'REFUSED', flags: [] };
      return rcode === 'SERVFAIL' ? { ...EMPTY, rcode, flags: [] } : undefined;
    },
  },
  {
    topic: 'TTL',
    consul: 'It is 0 by default.',
    rollcall:
      'It is one second by default, so that a caching resolver absorbs bursts. A response that ends with a CNAME record has the TTL 0.',
    apply: (response) =>
      mapRecords(response, (it) => ({
        ...it,
        ttl: response.answers.at(-1)?.type === 'CNAME' ? 0 : 1,
        data: it.type === 'SOA' ? it.data.replace(/ 0$/, ' 1') : it.data,
      })),
  },
];
