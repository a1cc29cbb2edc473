/**
 * Converts clients' registration requests to commands: applies defaults and validates sizes, names
 * and addresses. The address defaults to the client's source address, and the ID to address and
 * port.
 */

import { reservedTagProblem } from '../catalog/reserved-tags.js';
import { chosenIds, specProblem, wholeSpec } from '../catalog/spec.js';
import { encodeInstance } from '../codec/instance.js';
import type * as wire from '../gen/index.js';
import { hostOf, isLoopback } from '../lib/net/address.js';
import type { Deregister, Register, UpdateInstance } from '../model/command.js';
import { invalid, RollcallError } from '../model/errors.js';
import { asRevision, type Revision } from '../model/ids.js';
import type { InstanceSpec, StatedFields } from '../model/instance.js';
import { stateFrom } from '../rpc/convert.js';
import type { Service } from '../server/service.js';
import type { Caller } from './operation.js';

/**
 * Returns the address to register for a client that specifies none. In a cluster that spans
 * machines, a loopback source is replaced by this member's address, because remote callers would
 * otherwise connect to themselves.
 */
export function placeOf(address: string, service: Pick<Service, 'members' | 'status'>): string {
  if (!isLoopback(address)) return address;
  const hosts = service.members().map(({ status }) => hostOf(status.clientAddress));
  const isSpread = hosts.some((host) => host !== '' && !isLoopback(host));
  return isSpread ? hostOf(service.status().self.clientAddress) : address;
}

/** The self-reported fields of an instance, which every kind of registration request contains. */
export type Registration = Pick<
  wire.RegisterRequest,
  'service' | 'id' | 'port' | keyof StatedFields
> &
  Partial<Pick<wire.RegisterRequest, 'registeredAt'>>;

export function instanceSpec(message: Registration, caller: Caller): InstanceSpec | RollcallError {
  const state = message.state === 0 ? 'UP' : stateFrom(message.state);
  if (state === undefined) return invalid(`unknown state ${message.state}`);
  const address = message.address || caller.address;
  const id = message.id || chosenIds({ address, port: message.port })[0]!;
  const protocol = message.protocol || undefined;
  const registeredAt = message.registeredAt || caller.registeredAt;
  const spec = wholeSpec({ ...message, id, address, protocol, state, registeredAt });
  const problem = specProblem(spec) ?? reservedTagProblem(spec.tags, caller.ownTag);
  return problem === undefined ? spec : invalid(problem);
}

export function registerBody(
  spec: InstanceSpec,
  { isStatic, takeover }: { readonly isStatic: boolean; readonly takeover: boolean },
): Register {
  const { service, id, address, port } = spec;
  const data = encodeInstance(spec);
  return { kind: 'register', service, id, address, port, data, isStatic, takeover };
}

export function updateBody(
  message: wire.UpdateInstanceRequest,
  caller: Caller,
): UpdateInstance | RollcallError {
  if (message.instance === undefined) return invalid('instance must be set');
  const spec = instanceSpec(message.instance, caller);
  if (spec instanceof RollcallError) return spec;
  return updateTo(spec, asRevision(message.incarnation));
}

export function updateTo(spec: InstanceSpec, incarnation: Revision): UpdateInstance {
  const { service, id } = spec;
  return { kind: 'updateInstance', service, id, data: encodeInstance(spec), incarnation };
}

export function deregisterBody(message: wire.DeregisterRequest): Deregister {
  const { service, id, actor, reason } = message;
  const incarnation = asRevision(message.incarnation);
  return { kind: 'deregister', service, id, incarnation, actor, reason };
}
