/**
 * The DNS query handler, independent of sockets: it takes the bytes of a query and returns the
 * bytes of the response.
 */

import { parseDuration } from '../../common/lib/duration.js';
import { isRollcallError } from '../../common/model/errors.js';
import { createFaultHandler, type FaultHandler } from '../api/fault-isolation.js';
import type { ProtocolContext } from '../api/protocol-adapter.js';
import type { ProtocolEnvironment } from '../environment.js';
import type { DnsBackend } from './backend.js';
import {
  type DnsClient,
  DnsClientLimiter,
  PRIVATE_RANGES,
  parseIpRanges,
} from './client-limiter.js';
import { RCODE, type Rcode } from './wire/codes.js';
import { type DnsQuestion, type DnsRejection, parseQuery } from './wire/query-parser.js';
import type { Reply } from './wire/record-encoder.js';
import { writeErrorResponse, writeResponse } from './wire/response-writer.js';
import { Zone } from './zone.js';

const DEFAULT_ZONE = 'rollcall.internal';
const DEFAULT_TTL_MS = 1_000;

interface DnsHandlerOptions
  extends Pick<ProtocolContext, 'logger' | 'settings' | 'enabledProtocols'> {
  readonly backend: DnsBackend;
  readonly metrics: Pick<ProtocolContext['metrics'], 'dnsQuery'>;
  readonly deps: ProtocolEnvironment;
}

export interface Packet {
  readonly message: Buffer;
  readonly client: DnsClient;
  /** The maximum response size. Defaults to the size that the query advertises. */
  readonly bytesMax?: number;
}

export class DnsHandler {
  readonly deps: ProtocolEnvironment;
  readonly #metrics: DnsHandlerOptions['metrics'];
  readonly #fault: FaultHandler;
  readonly #backend: DnsBackend;
  readonly #zone: Zone;
  readonly clientLimiter: DnsClientLimiter;

  constructor({
    backend,
    metrics,
    logger,
    settings = {},
    enabledProtocols = [],
    deps,
  }: DnsHandlerOptions) {
    this.deps = deps;
    this.#metrics = metrics;
    this.#fault = createFaultHandler(logger);
    this.#backend = backend;
    this.clientLimiter = new DnsClientLimiter(parseIpRanges(settings.from ?? PRIVATE_RANGES) ?? []);
    this.#zone = new Zone({
      backend,
      time: deps,
      random: deps.random,
      zone: (settings.zone ?? DEFAULT_ZONE).toLowerCase(),
      servesConsul: enabledProtocols.includes('consul'),
      ttl: Math.round((parseDuration(settings.ttl ?? '') ?? DEFAULT_TTL_MS) / 1_000),
    });
  }

  /**
   * Returns the response to a query, or undefined if the packet is dropped. Returns synchronously
   * when it can, and never rejects.
   */
  handleQuery(packet: Packet): Buffer | undefined | Promise<Buffer> {
    const { message, client } = packet;
    const question = parseQuery(message);
    if (question === undefined) return undefined;
    if ('rejection' in question) return this.#refuse(message, question);
    const { bytesMax = question.udpPayloadBytes } = packet;
    const cachedReply = this.#zone.getCachedReply(question, client, bytesMax);
    if (cachedReply !== undefined) return this.#write(message, question, cachedReply);
    const pendingReply = this.#replyTo(question, client, bytesMax);
    return pendingReply.then((reply) => this.#write(message, question, reply));
  }

  #write(message: Buffer, question: DnsQuestion, reply: Reply | Rcode): Buffer {
    if (typeof reply === 'number') return this.#refuse(message, { ...question, rejection: reply });
    this.#metrics.dnsQuery('answered');
    return writeResponse(message, question, { reply, random: this.deps.random });
  }

  /** Builds a REFUSED response for a client that is not allowed to query. */
  refuse(message: Buffer): Buffer | undefined {
    const question = parseQuery(message);
    return question && this.#refuse(message, { ...question, rejection: RCODE.refused });
  }

  /**
   * Records a query that was dropped without a response because its client exceeded the rate limit.
   */
  ignore(): void {
    this.#metrics.dnsQuery('ignored');
  }

  #refuse(message: Buffer, rejection: DnsRejection): Buffer {
    this.#metrics.dnsQuery(rejection.rejection === RCODE.failed ? 'failed' : 'refused');
    return writeErrorResponse(message, rejection);
  }

  async #replyTo(
    question: DnsQuestion,
    client: DnsClient,
    bytesMax: number,
  ): Promise<Reply | Rcode> {
    const readiness = this.#backend.waitUntilReady?.() ?? true;
    if (readiness !== true && !(await readiness)) return RCODE.failed;
    const resolveQuery = () => this.#zone.resolveQuery(question, client, bytesMax);
    try {
      // Retry once: a cached service that is closed during the read was invalidated by a change of
      // RBAC rules, and a new entry replaces it.
      return await resolveQuery().catch((error: unknown) =>
        isUnavailable(error) ? resolveQuery() : Promise.reject(error),
      );
    } catch (error) {
      return this.#toRcode(error);
    }
  }

  #toRcode(error: unknown): Rcode {
    if (!isRollcallError(error)) this.#fault(error);
    const isDenied = isRollcallError(error) && ['DENIED', 'UNAUTHENTICATED'].includes(error.code);
    return isDenied ? RCODE.refused : RCODE.failed;
  }
}

const isUnavailable = (error: unknown): boolean =>
  isRollcallError(error) && error.code === 'UNAVAILABLE';
