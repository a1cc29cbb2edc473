/** Codec for the membership requests and responses that members forward to each other. */
import { ERROR_CODES, type ErrorCode } from '../model/errors.js';
import { asRevision } from '../model/id-types.js';
import { PEER_TEXT_BYTES_MAX } from '../model/limits.js';
import {
  MEMBER_ACTIONS,
  type MemberAction,
  type MembershipActor,
  type MembershipRequest,
  type MembershipResponse,
} from '../model/membership.js';
import type { ConfiguredMember } from '../model/raft-log.js';
import { type ByteReader, ByteWriter, decodeWith } from './byte-buffer.js';
import { COUNT, FLAG, TEXT, text } from './command-field-codecs.js';
import { MEMBERSHIP_TEXT_BYTES_MAX } from './limits.js';
import { structCodec } from './struct-codec.js';

/** Upper bound on the UTF-8 bytes per UTF-16 code unit. */
const CHARACTER_BYTES = 4;
/**
 * Type code of a request that acts on one member. It is followed by the audit information (who
 * asked and why), and then by the code of the specific action.
 */
const ACTOR_PREFIX_CODE = 253;
const PEER_TEXT = text(PEER_TEXT_BYTES_MAX);
const ACTOR = structCodec<MembershipActor>({ actor: TEXT, reason: TEXT });
const MEMBER = structCodec<ConfiguredMember>({
  id: PEER_TEXT,
  name: PEER_TEXT,
  peerAddress: PEER_TEXT,
});

type MemberActionRequest = Extract<MembershipRequest, { readonly action: MemberAction }>;
type RequestFields<Action> = Omit<
  Extract<MembershipRequest, { readonly action: Action }>,
  'action'
>;

/**
 * The membership requests that do not act on an existing member (join, voters, upgrade), each with
 * its type code and codec. These codes are higher than those of all member actions.
 */
const SPECIAL_REQUESTS = [
  ['join', 255, structCodec<RequestFields<'join'>>({ member: MEMBER, by: ACTOR })],
  [
    'voters',
    254,
    structCodec<RequestFields<'voters'>>({ by: ACTOR, count: COUNT, isDryRun: FLAG }),
  ],
  [
    'upgrade',
    252,
    structCodec<RequestFields<'upgrade'>>({ by: ACTOR, isAuto: FLAG, isDryRun: FLAG }),
  ],
] as const;

/**
 * Returns whether other members could decode the request. Sending one that they cannot decode would
 * close the peer link.
 */
export function isDecodableByPeers(request: MembershipRequest): boolean {
  const writer = new ByteWriter();
  encodeRequest(request, writer);
  return decodeWith(writer.finish(), readRequest) !== undefined;
}

export function encodeRequest(request: MembershipRequest, writer: ByteWriter): void {
  const specialRequest = SPECIAL_REQUESTS.find(([action]) => action === request.action);
  if (specialRequest !== undefined) {
    writer.u8(specialRequest[1]);
    return specialRequest[2].write(writer, request as never);
  }
  const { action, name, isDryRun, by } = request as MemberActionRequest;
  writer.u8(ACTOR_PREFIX_CODE);
  ACTOR.write(writer, by);
  writer.u8(MEMBER_ACTIONS.indexOf(action));
  writer.text(name);
  writer.bool(isDryRun);
}

export function readRequest(reader: ByteReader): MembershipRequest {
  const typeCode = reader.u8();
  const specialRequest = SPECIAL_REQUESTS.find(([, code]) => code === typeCode);
  if (specialRequest !== undefined)
    return { action: specialRequest[0], ...specialRequest[2].read(reader) } as MembershipRequest;
  if (typeCode !== ACTOR_PREFIX_CODE) reader.fail('unknown membership request');
  const by = ACTOR.read(reader);
  const action = MEMBER_ACTIONS[reader.u8()] ?? reader.fail('unknown member action');
  return { action, name: PEER_TEXT.read(reader), isDryRun: reader.bool(), by };
}

/**
 * Encodes a membership response. The error code is sent by name, because different builds may know
 * different codes.
 */
export function encodeMembershipResponse(response: MembershipResponse, writer: ByteWriter): void {
  writer.text(response.code ?? '');
  writer.text(response.text.slice(0, MEMBERSHIP_TEXT_BYTES_MAX / CHARACTER_BYTES));
  writer.bool(response.isSettled);
  writer.varint(response.revision);
}

export function readMembershipResponse(reader: ByteReader): MembershipResponse {
  const name = reader.text(PEER_TEXT_BYTES_MAX);
  const code = name === '' ? undefined : parseErrorCode(name);
  const text = reader.text(MEMBERSHIP_TEXT_BYTES_MAX);
  return { code, text, isSettled: reader.bool(), revision: asRevision(reader.varint()) };
}

function parseErrorCode(name: string): ErrorCode {
  return ERROR_CODES.find((code) => code === name) ?? 'INTERNAL';
}
