/**
 * The DNS zone, which builds the reply to each question. A reply is encoded once for each question
 * and service state, and cached until the service changes.
 */

import type { Rolls } from '../../api/cache/catalog-cache.js';
import type { Party } from '../../api/member-fanout.js';
import type { RollSet } from '../../catalog/catalog-reader.js';
import { splitOf } from '../../catalog/split.js';
import { servicePath } from '../../codec/instance.js';
import { hostOf, type IpAddress } from '../../lib/net/address.js';
import type { Instance } from '../../model/instance.js';
import { DNS_REPLIES_KEPT_MAX } from '../../model/limits.js';
import type { Service } from '../../server/service.js';
import type { Asker } from './client-limiter.js';
import { addressesIn, chosen, distinct, targetsOf, UNWEIGHTED } from './instances.js';
import { type Meaning, meaningOf, nameOfAddress } from './names.js';
import type { KeptServices } from './service-cache.js';
import type { LiveDirectory } from './service-index.js';
import {
  HEADER_BYTES,
  MESSAGE_BYTES_MAX,
  OPT_BYTES,
  RCODE,
  type Rcode,
  TYPE,
} from './wire/codes.js';
import type { Question } from './wire/question.js';
import { type Content, type Reply, type ResourceRecord, writeReply } from './wire/reply.js';

export interface ZoneTerms {
  readonly service: Service;
  readonly rolls: Rolls;
  readonly kept: KeptServices;
  readonly directory: LiveDirectory;
  /** The lowercase zone names. A name resolves the same way in each of them. */
  readonly zones: readonly string[];
  /** The TTL of records, in seconds. */
  readonly ttl: number;
}

interface Place {
  readonly question: Question;
  readonly zone: string;
  /** Maximum size of the whole response message. */
  readonly bytesMax: number;
}

/**
 * Replies are truncated only at these sizes, so that clients advertising arbitrary sizes do not
 * each get their own cached reply.
 */
const CUTS = [8_192, 4_096, 1_232, 512];
const TERMS = '{"loadBalancingConfig":[{"round_robin":{}}]}';

export class Zone {
  readonly #terms: ZoneTerms;
  /** Cached replies, keyed by the instance list they were built from. */
  readonly #replies = new WeakMap<readonly Instance[], Map<string, Reply>>();

  constructor(terms: ZoneTerms) {
    this.#terms = terms;
  }

  /**
   * Returns the reply last sent to this client for the same question, if it is still valid. This is
   * the fast path for clients that query thousands of times a second.
   */
  again({ name, type }: Question, { told }: Asker, bytesMax: number): Reply | undefined {
    const last = told.get(`${name} ${type} ${bytesMax}`);
    return last !== undefined && last.service.instances === last.instances ? last.reply : undefined;
  }

  /**
   * Returns the reply to a question, or an error code. Rejects with a RollcallError if the
   * service's state is unavailable or the client may not read it.
   */
  async answer(question: Question, asker: Asker, bytesMax: number): Promise<Reply | Rcode> {
    const { party } = asker;
    const { name } = question;
    const { zones, service: member } = this.#terms;
    const zone = zones.find((one) => name === one || name.endsWith(`.${one}`));
    if (zone === undefined) return RCODE.refused;
    const place = { question, zone, bytesMax };
    const below = name.slice(0, Math.max(0, name.length - zone.length - 1));
    let meaning = this.#resolve(below, party);
    if (meaning === 'denied') {
      // The client may have just been granted a role through another member, so catch up and check
      // again.
      await new Promise<void>((resolve) => member.access.whenCertain(resolve));
      meaning = this.#resolve(below, party);
    }
    if (meaning === 'denied') return RCODE.refused;
    if (meaning === 'absent') return this.#write(place, this.#nobody(zone));
    if (meaning.type !== 'service') return this.#write(place, this.#fixed(meaning, place));
    const set = await this.#terms.rolls.read(meaning.service, party);
    const { instances } = set;
    const reply = this.#ofService(set, meaning.choice, place);
    const service = this.#terms.kept.keep(meaning.service, party, instances);
    if (service !== undefined)
      asker.told.set(`${name} ${question.type} ${bytesMax}`, { service, instances, reply });
    return reply;
  }

  /** Resolves a name among the services that the client may read, so that it reveals no others. */
  #resolve(name: string, { identities }: Party): Meaning | 'absent' | 'denied' {
    const { directory, service: member } = this.#terms;
    const mayRead = (service: string) =>
      member.access.allows(identities, 'read', servicePath(service));
    const meaning = meaningOf(name, directory.filter(mayRead));
    if (meaning !== undefined) return meaning;
    // `_web._tcp` and `canary.web` are authorized as `web`, also while it is not registered.
    const find = (service: string) => (mayRead(service) ? service : undefined);
    if (meaningOf(name, { find, endsSome: () => false }) !== undefined) return 'absent';
    const denial = member.access.problem(identities, 'read', servicePath(name));
    return denial === undefined ? 'absent' : 'denied';
  }

  #ofService({ instances, settings }: RollSet, choice: string, place: Place): Reply {
    const { name, type, end } = place.question;
    const replies = this.#replies.get(instances) ?? new Map<string, Reply>();
    this.#replies.set(instances, replies);
    const write = (bytesMax: number): Reply => {
      const key = `${name} ${type} ${bytesMax}`;
      const known = replies.get(key);
      if (known !== undefined) return known;
      const format = { split: splitOf(settings), ...(type !== TYPE.SRV && UNWEIGHTED) };
      const content = this.#about(chosen(instances, choice, format), place);
      const reply = this.#write({ ...place, bytesMax }, content);
      if (replies.size >= DNS_REPLIES_KEPT_MAX) replies.clear();
      // Do not cache NXDOMAIN replies: there is no limit to the nonexistent tags that clients can
      // query.
      if (content.rcode === RCODE.ok) replies.set(key, reply);
      return reply;
    };
    const whole = write(MESSAGE_BYTES_MAX);
    if (end + whole.records.length + OPT_BYTES <= place.bytesMax) return whole;
    return write(CUTS.find((cut) => cut <= place.bytesMax) ?? place.bytesMax);
  }

  #write({ question, bytesMax }: Omit<Place, 'zone'>, content: Content): Reply {
    const nameBytes = question.end - HEADER_BYTES - 4;
    return writeReply(content, { nameBytes, bytesMax, ttl: this.#terms.ttl });
  }

  #about(instances: readonly Instance[], { question: { type }, zone }: Place): Content {
    if (instances.length === 0) return this.#nobody(zone);
    const targets = targetsOf(instances);
    const addresses = distinct(targets.map(({ address }) => address));
    if (type !== TYPE.SRV) return this.#given(recordsOf(addresses, type), zone, true);
    const answers = targets.map(({ address, port, weight }) => {
      const target = nameOfAddress(address, zone);
      return { data: { type: 'service', weight, port, target } as const };
    });
    const additional = addresses.map((address) => {
      return { owner: nameOfAddress(address, zone), data: { type: 'address', address } as const };
    });
    return { ...this.#given(answers, zone), additional };
  }

  #fixed(meaning: Exclude<Meaning, { readonly type: 'service' }>, place: Place): Content {
    const { zone, question } = place;
    const { type } = question;
    switch (meaning.type) {
      case 'address':
        return this.#given(recordsOf([meaning.address], type), zone);
      case 'members':
        return this.#given(recordsOf(this.#members(), type), zone, true);
      case 'terms': {
        const data = { type: 'text', text: `grpc_config=[{"serviceConfig":${TERMS}}]` } as const;
        return this.#given(type === TYPE.TXT ? [{ data }] : [], zone);
      }
      case 'place':
        return question.name === zone ? this.#apex(type, zone) : this.#given([], zone);
    }
  }

  #apex(type: number, zone: string): Content {
    const answers: ResourceRecord[] = [];
    if (type === TYPE.SOA || type === TYPE.ANY) answers.push({ data: this.#authority(zone) });
    if (type !== TYPE.NS && type !== TYPE.ANY) return this.#given(answers, zone);
    const target = `ns.addr.${zone}`;
    answers.push({ data: { type: 'nameserver', target } });
    const additional = this.#members().map((address) => {
      return { owner: target, data: { type: 'address', address } as const };
    });
    return { ...this.#given(answers, zone), additional };
  }

  #members(): readonly IpAddress[] {
    const hosts = this.#terms.service.members().map(({ status }) => hostOf(status.clientAddress));
    return distinct(hosts.flatMap(addressesIn));
  }

  #authority(zone: string) {
    return { type: 'authority', zone, ttl: this.#terms.ttl } as const;
  }

  /**
   * Builds a NOERROR reply for an existing name. If it has no records of the queried type, the SOA
   * record gives the negative caching TTL.
   */
  #given(answers: readonly ResourceRecord[], zone: string, isTurned = false): Content {
    const authority = answers.length > 0 ? [] : [{ owner: zone, data: this.#authority(zone) }];
    return { rcode: RCODE.ok, answers, authority, additional: [], isTurned };
  }

  #nobody(zone: string): Content {
    return { ...this.#given([], zone), rcode: RCODE.noName };
  }
}

function recordsOf(addresses: readonly IpAddress[], type: number): readonly ResourceRecord[] {
  const isAsked = ({ length }: IpAddress): boolean =>
    type === TYPE.ANY || type === (length === 4 ? TYPE.A : TYPE.AAAA);
  return addresses.filter(isAsked).map((address) => ({ data: { type: 'address', address } }));
}
