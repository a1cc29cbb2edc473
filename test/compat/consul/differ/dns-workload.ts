/** The catalog and the queries of the differential test of DNS. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect } from 'node:net';
import {
  type Answer,
  decode,
  encode,
  type Packet,
  type RecordType,
  streamEncode,
} from 'dns-packet';
import { buildQuery } from '../../../support/protocols/dns/query.js';
import { put, type Request } from './request.js';

function register(Name: string, ID: string, Address: string, fields: object = {}): Request {
  return put('/v1/agent/service/register', { Name, ID, Address, Port: 80, ...fields });
}

function registerNode(Node: string, Address: string, fields: object = {}): Request {
  return put('/v1/catalog/register', { Node, Address, ...fields });
}

const withStatus = (Status: string) => ({ Check: { TTL: '1h', Status } });

export const REGISTRATIONS: readonly Request[] = [
  register('web', 'web1', '10.0.0.1', { Tags: ['blue', 'v1.2', 'Mixed', 'k=v'] }),
  register('web', 'web2', '10.0.0.2', { Tags: ['green'], ...withStatus('passing') }),
  register('web', 'web3', '10.0.0.2', { Port: 81, ...withStatus('warning') }),
  register('web', 'web4', '10.0.0.4', { Tags: ['failing'], ...withStatus('critical') }),
  register('web', 'web5', '10.0.0.5'),
  put('/v1/agent/service/maintenance/web5?enable=true'),
  register('db', 'db1', '10.0.1.1', { Tags: ['primary'], Weights: { Passing: 2, Warning: 1 } }),
  register('db', 'db2', '10.0.1.2', { Tags: ['replica'] }),
  register('six', 'six', 'fd00::1'),
  register('dual', 'dual4', '10.0.2.1'),
  register('dual', 'dual6', 'fd00::2'),
  register('named', 'named', 'host.example.com'),
  register('mixed', 'mixed1', '10.0.3.1'),
  register('mixed', 'mixed2', 'host.example.com'),
  register('names', 'names1', 'a.example.com'),
  register('names', 'names2', 'b.example.com'),
  register('to-service', 'to-service', 'db.service.consul'),
  register('to-node', 'to-node', 'n1.node.consul'),
  register('to-none', 'to-none', 'none.service.consul'),
  register('self', 'self', 'self.service.consul'),
  register('local', 'local', ''),
  register('worker', 'worker', '10.0.4.1', { Port: 0 }),
  register('Upper', 'upper', '10.0.4.2'),
  register('under_score', 'under', '10.0.4.3'),
  register('with.dot', 'dot', '10.0.4.4'),
  register('without-dot', 'no-dot', '10.0.4.4'),
  register('warned', 'warned', '10.0.4.7', {
    Weights: { Passing: 2, Warning: 1 },
    ...withStatus('warning'),
  }),
  register('down', 'down', '10.0.4.5', withStatus('critical')),
  register('gone', 'gone', '10.0.4.6'),
  put('/v1/agent/service/deregister/gone'),
  ...Array.from({ length: 40 }, (_, i) => register('many', `many${i}`, `10.0.5.${i}`)),
  registerNode('n1', '10.1.0.1', {
    NodeMeta: { rack: 'r1' },
    Service: { Service: 'external', Port: 80 },
  }),
  registerNode('N2.example.com', 'fd00::3'),
  registerNode('n3', 'saas.example.com', { Service: { Service: 'saas', Port: 443 } }),
  registerNode('n4', '10.1.0.4', { Check: { CheckID: 'disk', Name: 'disk', Status: 'critical' } }),
  registerNode('n5', 'bare.example.com'),
];

/** Relative to `consul`. The service `names` is missing, because its responses are random. */
const NAMES = `
  web.service web.service.dc1 web.service.dc2 WEB.Service.DC1 web.query web.connect
  blue.web.service v1.2.web.service mixed.web.service k=v.web.service k.web.service
  failing.web.service none.web.service blue.web.service.dc1 primary.db.service first.db.service
  _web._tcp.service _web._tcp.service.dc1 _web._tcp _web._tcp.dc1 _web._tcp.dc2 _web._udp.service
  _web._blue.service _web._blue _web._none.service _none._tcp.service _web.service
  db.service six.service dual.service named.service mixed.service to-service.service
  to-node.service to-none.service self.service local.service worker.service upper.service
  under_score.service under-score.service with.dot.service dot.service down.service gone.service
  warned.service none.service many.service external.service saas.service consul.service _consul._tcp.service
  n1.node N1.Node n1.node.dc1 n1.node.dc2 n2.example.com.node example.com.node n3.node n4.node
  n5.node c1.node none.node none.node.dc1 web.node n1.service web.service.node
  0a000001.addr 0A000001.addr.dc1 0a000001.addr.dc2 fd000000000000000000000000000001.addr
  0a0000.addr zzzzzzzz.addr x.0a000001.addr ns.addr ns
  service service.dc1 node node.dc1 addr addr.dc1 query _tcp _tcp.service dc1 dc2
  web web.dc1 web.none web.service.dc1.extra`;

const TYPES = ['A', 'AAAA', 'SRV', 'ANY', 'TXT', 'CNAME', 'SOA', 'NS', 'PTR', 'MX', 'AXFR'];
/** `edns` is UDP with a payload size of 4,096 bytes. */
const TRANSPORTS = ['udp', 'edns', 'tcp'] as const;

export interface Query {
  readonly name: string;
  readonly type: string;
  readonly transport: (typeof TRANSPORTS)[number];
}

export const QUERIES: readonly Query[] = [
  ...NAMES.split(/\s+/).map((name) => (name === '' ? 'consul' : `${name}.consul`)),
  'web.service.CONSUL',
].flatMap((name) =>
  TYPES.flatMap((type) => TRANSPORTS.map((transport) => ({ name, type, transport }))),
);

export interface DnsRecord {
  readonly name: string;
  readonly type: string;
  readonly ttl: number;
  /** The record's data as in a zone file. An SOA serial that is the current time reads "now". */
  readonly data: string;
}

export interface DnsResponse {
  readonly rcode: string;
  /** Those that are set of aa, tc and ra. */
  readonly flags: readonly string[];
  readonly answers: readonly DnsRecord[];
  readonly authorities: readonly DnsRecord[];
  /** Without the OPT record. */
  readonly additionals: readonly DnsRecord[];
}

export async function sendQuery(address: string, query: Query): Promise<DnsResponse> {
  const edns =
    query.transport === 'edns' ? [{ type: 'OPT', name: '.', udpPayloadSize: 4_096 }] : [];
  const packet = { ...buildQuery(query.name, query.type as RecordType), additionals: edns };
  const exchange = query.transport === 'tcp' ? exchangeTcp : exchangeUdp;
  const response = decode(await exchange(Number(address.split(':')[1]), packet as Packet));
  const toRecords = (section: readonly Answer[] = []) =>
    section.filter(({ type }) => type !== 'OPT').map(toRecord);
  return {
    rcode: (response as { rcode?: string }).rcode!,
    flags: (['aa', 'tc', 'ra'] as const).filter((flag) => response[`flag_${flag}`]),
    answers: toRecords(response.answers),
    authorities: toRecords(response.authorities),
    additionals: toRecords(response.additionals),
  };
}

async function exchangeUdp(port: number, packet: Packet): Promise<Buffer> {
  const socket = createSocket('udp4');
  socket.send(encode(packet), port, '127.0.0.1');
  const [message] = await once(socket, 'message');
  socket.close();
  return message;
}

async function exchangeTcp(port: number, packet: Packet): Promise<Buffer> {
  const socket = connect(port, '127.0.0.1');
  socket.write(streamEncode(packet));
  let bytes = Buffer.alloc(0);
  for await (const chunk of socket) {
    bytes = Buffer.concat([bytes, chunk]);
    if (bytes.length > 2 && bytes.length >= 2 + bytes.readUInt16BE(0)) break;
  }
  return bytes.subarray(2);
}

/** A cached negative response keeps its serial, which is at most as old as the test. */
const STARTED_AT = Math.floor(Date.now() / 1_000);

function toRecord(record: Answer): DnsRecord {
  const { name, type, ttl } = record as Answer & { readonly ttl: number };
  return { name: name.toLowerCase(), type, ttl, data: formatData(record).toLowerCase() };
}

function formatData(record: Answer): string {
  if (record.type === 'SRV') {
    const { priority, weight, port, target } = record.data;
    return [priority, weight, port, target].join(' ');
  }
  if (record.type !== 'SOA') return String((record as { data: unknown }).data);
  const { mname, rname, serial = 0, refresh, retry, expire, minimum } = record.data;
  const isNow = serial >= STARTED_AT && serial <= Date.now() / 1_000;
  return [mname, rname, isNow ? 'now' : serial, refresh, retry, expire, minimum].join(' ');
}
