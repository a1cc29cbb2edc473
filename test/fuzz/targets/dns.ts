/** Fuzz target for DNS queries, which any host that reaches the DNS listener can send. */
import { decode, encode } from 'dns-packet';
import { parseQuery } from '../../../src/protocols/dns/wire/query-parser.js';
import { writeErrorResponse } from '../../../src/protocols/dns/wire/response-writer.js';
import type { Target } from '../target.js';

const seeds = (['A', 'SRV', 'AXFR'] as const).map((type) =>
  encode({
    type: 'query',
    id: 1,
    questions: [{ type, name: '_web._tcp.rollcall.internal' }],
    additionals: [{ type: 'OPT', name: '.', udpPayloadSize: 1232, flags: 0, options: [] } as never],
  }),
);

const question: Target = {
  name: 'dns-question',
  description: 'a DNS query',
  seeds,
  run: (input) => {
    const message = Buffer.from(input);
    const parsed = parseQuery(message);
    if (parsed === undefined) return;
    if (parsed.end > message.length)
      throw new Error('the question ends beyond the end of the message');
    if ('rejection' in parsed) return void decode(writeErrorResponse(message, parsed));
    const [referenceQuestion] = decode(message).questions!;
    const referenceName =
      referenceQuestion!.name === '.' ? '' : referenceQuestion!.name.toLowerCase();
    // dns-packet decodes names as UTF-8, so only ASCII names are comparable.
    const isAscii = /^[\0-\x7f]*$/.test(parsed.name);
    if (isAscii && referenceName !== parsed.name.replaceAll('\0', '.'))
      throw new Error('the parsed name differs from the one that dns-packet parses');
  },
};

export const DNS: readonly Target[] = [question];
