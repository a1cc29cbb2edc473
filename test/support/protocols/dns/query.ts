/** Test helpers that send queries to a member's DNS listener, using dns-packet. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { decode, encode, type Packet, type RecordType } from 'dns-packet';
import { until } from '../../fault-injection/drill.js';

export const buildQuery = (name: string, type: RecordType): Packet => ({
  type: 'query',
  id: 1,
  questions: [{ name, type }],
});

/**
 * Returns a function that sends a UDP query to `address`. `additionals`, such as an EDNS OPT
 * record, are added to every query.
 */
export function createDnsClient(address: string, additionals: readonly object[] = []) {
  const [host, port] = address.split(':');
  return async (name: string, type: RecordType): Promise<Packet & { readonly rcode: string }> => {
    const socket = createSocket('udp4');
    socket.send(encode({ ...buildQuery(name, type), additionals } as Packet), Number(port), host);
    const [message] = (await once(socket, 'message')) as [Buffer];
    socket.close();
    return decode(message) as never;
  };
}

/** Waits until the catalog is loaded. Before that, a query can time out with SERVFAIL. */
export async function untilServing(address: string, zone = 'rollcall.internal'): Promise<void> {
  const isServing = async () =>
    (await createDnsClient(address)(`none.${zone}`, 'A')).rcode !== 'SERVFAIL';
  await until(isServing, 'the catalog is loaded');
}
