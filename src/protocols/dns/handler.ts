/**
 * The DNS query handler, independent of sockets: it takes the bytes of a query and returns the
 * bytes of the response.
 */

import { Rolls } from '../../api/cache/catalog-cache.js';
import { type Fault, faultsTo } from '../../api/fault-isolation.js';
import { Pulse } from '../../api/shared-ticker.js';
import { parseDuration } from '../../lib/duration.js';
import { isRollcallError } from '../../model/errors.js';
import { DNS_WAIT_MS_MAX, DNS_WAITING_MAX } from '../../model/limits.js';
import type { DoorContext } from '../../server/protocol.js';
import type { Ports } from '../environment.js';
import { type Asker, Askers, NEAR, rangesIn } from './client-limiter.js';
import { KeptServices } from './service-cache.js';
import { LiveDirectory } from './service-index.js';
import { RCODE, type Rcode } from './wire/codes.js';
import { writeAnswer, writeRefusal } from './wire/message.js';
import { type Question, type Refusal, readQuestion } from './wire/question.js';
import type { Reply } from './wire/reply.js';
import { Zone } from './zone.js';

export const USUAL_ZONE = 'rollcall.internal';
const CONSUL_ZONE = 'service.consul';
const USUAL_TTL_MS = 1_000;
const SWEEP_MS = 60_000;

type Terms = Pick<DoorContext, 'service' | 'metrics' | 'logger' | 'choices' | 'beside'> & {
  readonly ports: Ports;
};

export interface Packet {
  readonly message: Buffer;
  readonly asker: Asker;
  /** The maximum response size. Defaults to the size that the query advertises. */
  readonly bytesMax?: number;
}

export class DnsDoor {
  readonly ports: Ports;
  readonly #metrics: Terms['metrics'];
  readonly #fault: Fault;
  readonly #rolls: Rolls;
  readonly #directory: LiveDirectory;
  readonly #zone: Zone;
  readonly askers: Askers;
  readonly #stopSweeping: () => void;
  #waiting = 0;
  /** Counter that rotates the order of addresses with each query (round-robin DNS). */
  #turn = 0;

  constructor({ service, metrics, logger, choices = {}, beside = [], ports }: Terms) {
    const fault = faultsTo(logger);
    const context = { service, fault, ports };
    this.ports = ports;
    this.#metrics = metrics;
    this.#fault = fault;
    const pulse = new Pulse(ports);
    this.#rolls = new Rolls({ ...context, pulse });
    const kept = new KeptServices(this.#rolls, service.access);
    this.#stopSweeping = pulse.add(SWEEP_MS, () => kept.sweep());
    this.#directory = new LiveDirectory(context);
    this.askers = new Askers(rangesIn(choices.from ?? NEAR) ?? []);
    const own = (choices.zone ?? USUAL_ZONE).toLowerCase();
    this.#zone = new Zone({
      service,
      rolls: this.#rolls,
      kept,
      directory: this.#directory,
      zones: beside.includes('consul') ? [own, CONSUL_ZONE] : [own],
      ttl: Math.round((parseDuration(choices.ttl ?? '') ?? USUAL_TTL_MS) / 1_000),
    });
  }

  /**
   * Returns the response to a query, or undefined if the packet is dropped. Returns synchronously
   * when it can, and never rejects.
   */
  answer(packet: Packet): Buffer | undefined | Promise<Buffer> {
    const { message, asker } = packet;
    const question = readQuestion(message);
    if (question === undefined) return undefined;
    if ('refusal' in question) return this.#refuse(message, question);
    const { bytesMax = question.takes } = packet;
    const again = this.#zone.again(question, asker, bytesMax);
    if (again !== undefined) return this.#write(message, question, again);
    const replying = this.#replyTo(question, asker, bytesMax);
    return replying.then((reply) => this.#write(message, question, reply));
  }

  #write(message: Buffer, question: Question, reply: Reply | Rcode): Buffer {
    if (typeof reply === 'number') return this.#refuse(message, { ...question, refusal: reply });
    this.#metrics.asked('answered');
    this.#turn = (this.#turn + 1) >>> 0;
    return writeAnswer(message, question, { reply, turn: this.#turn });
  }

  /** Builds a REFUSED response for a client that is not allowed to query. */
  refuse(message: Buffer): Buffer | undefined {
    const question = readQuestion(message);
    return question && this.#refuse(message, { ...question, refusal: RCODE.refused });
  }

  /**
   * Records a query that was dropped without a response because its client exceeded the rate limit.
   */
  ignore(): void {
    this.#metrics.asked('ignored');
  }

  #refuse(message: Buffer, refusal: Refusal): Buffer {
    this.#metrics.asked(refusal.refusal === RCODE.failed ? 'failed' : 'refused');
    return writeRefusal(message, refusal);
  }

  close(): void {
    this.#stopSweeping();
    this.#directory.close();
    this.#rolls.close();
  }

  async #replyTo(question: Question, asker: Asker, bytesMax: number): Promise<Reply | Rcode> {
    if (!this.#directory.isKnown && !(await this.#learnt())) return RCODE.failed;
    const ask = () => this.#zone.answer(question, asker, bytesMax);
    try {
      // Retry once: a cached service that is closed during the read was invalidated by a change of
      // RBAC rules, and a new entry replaces it.
      return await ask().catch((error: unknown) => (isOver(error) ? ask() : Promise.reject(error)));
    } catch (error) {
      return this.#codeOf(error);
    }
  }

  #codeOf(error: unknown): Rcode {
    if (!isRollcallError(error)) this.#fault(error);
    const isDenied = isRollcallError(error) && ['DENIED', 'UNAUTHENTICATED'].includes(error.code);
    return isDenied ? RCODE.refused : RCODE.failed;
  }

  /**
   * Waits briefly for the service index to load, and resolves to whether it did. A short delay does
   * less harm than the alternatives: clients would trust an empty response, and SERVFAIL makes some
   * proxies drop a request.
   */
  #learnt(): Promise<boolean> {
    if (this.#waiting >= DNS_WAITING_MAX) return Promise.resolve(false);
    this.#waiting += 1;
    return new Promise((resolve) => {
      const over = (isKnown: boolean): void => {
        cancel();
        leave();
        this.#waiting -= 1;
        resolve(isKnown);
      };
      const cancel = this.ports.after(DNS_WAIT_MS_MAX, () => over(false));
      const leave = this.#directory.whenKnown(() => over(true));
    });
  }
}

const isOver = (error: unknown): boolean => isRollcallError(error) && error.code === 'UNAVAILABLE';
