/** Codec for the membership requests and responses that members forward to each other. */
import { ERROR_CODES, type ErrorCode } from '../model/errors.js';
import { asRevision } from '../model/ids.js';
import { MEMBERSHIP_TEXT_BYTES_MAX, PEER_TEXT_BYTES_MAX } from '../model/limits.js';
import {
  MEMBER_ACTIONS,
  type MemberAction,
  type MembershipAnswer,
  type MembershipRequest,
  type Operator,
} from '../model/membership.js';
import type { ConfiguredMember } from '../model/raft-log.js';
import { type ByteReader, ByteWriter, decodeWith } from './byte-buffer.js';
import { COUNT, FLAG, TEXT, text } from './fields.js';
import { layout } from './struct.js';

/** Upper bound on the UTF-8 bytes per UTF-16 code unit. */
const CHARACTER_BYTES = 4;
/**
 * Type code that introduces the actor of a member action. The action's own code follows the actor.
 */
const BY = 253;
const SAID = text(PEER_TEXT_BYTES_MAX);
const OPERATOR = layout<Operator>({ actor: TEXT, reason: TEXT });
const MEMBER = layout<ConfiguredMember>({ id: SAID, name: SAID, peerAddress: SAID });

type Act = Extract<MembershipRequest, { readonly action: MemberAction }>;
type Asked<Action> = Omit<Extract<MembershipRequest, { readonly action: Action }>, 'action'>;

/**
 * The requests that are not actions on a member, with their type codes. These codes are higher than
 * those of all member actions.
 */
const OTHERS = [
  ['join', 255, layout<Asked<'join'>>({ member: MEMBER, by: OPERATOR })],
  ['voters', 254, layout<Asked<'voters'>>({ by: OPERATOR, count: COUNT, isDryRun: FLAG })],
  ['upgrade', 252, layout<Asked<'upgrade'>>({ by: OPERATOR, isAuto: FLAG, isDryRun: FLAG })],
] as const;

/**
 * Returns whether other members could decode the request. Sending one that they cannot decode would
 * close the peer link.
 */
export function isReadable(request: MembershipRequest): boolean {
  const writer = new ByteWriter();
  encodeRequest(request, writer);
  return decodeWith(writer.finish(), readRequest) !== undefined;
}

export function encodeRequest(request: MembershipRequest, writer: ByteWriter): void {
  const other = OTHERS.find(([action]) => action === request.action);
  if (other !== undefined) {
    writer.u8(other[1]);
    return other[2].write(writer, request as never);
  }
  const { action, name, isDryRun, by } = request as Act;
  writer.u8(BY);
  OPERATOR.write(writer, by);
  writer.u8(MEMBER_ACTIONS.indexOf(action));
  writer.text(name);
  writer.bool(isDryRun);
}

export function readRequest(reader: ByteReader): MembershipRequest {
  const place = reader.u8();
  const other = OTHERS.find(([, at]) => at === place);
  if (other !== undefined)
    return { action: other[0], ...other[2].read(reader) } as MembershipRequest;
  if (place !== BY) reader.fail('unknown membership request');
  const by = OPERATOR.read(reader);
  const action = MEMBER_ACTIONS[reader.u8()] ?? reader.fail('unknown member action');
  return { action, name: SAID.read(reader), isDryRun: reader.bool(), by };
}

/**
 * Encodes a membership response. The error code is sent by name, because different builds may know
 * different codes.
 */
export function encodeAnswer(answer: MembershipAnswer, writer: ByteWriter): void {
  writer.text(answer.code ?? '');
  writer.text(answer.text.slice(0, MEMBERSHIP_TEXT_BYTES_MAX / CHARACTER_BYTES));
  writer.bool(answer.isSettled);
  writer.varint(answer.revision);
}

export function readAnswer(reader: ByteReader): MembershipAnswer {
  const name = reader.text(PEER_TEXT_BYTES_MAX);
  const code = name === '' ? undefined : codeNamed(name);
  const text = reader.text(MEMBERSHIP_TEXT_BYTES_MAX);
  return { code, text, isSettled: reader.bool(), revision: asRevision(reader.varint()) };
}

function codeNamed(name: string): ErrorCode {
  return ERROR_CODES.find((code) => code === name) ?? 'INTERNAL';
}
