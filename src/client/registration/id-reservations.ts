/**
 * The instance IDs that the open registrations of one client use. The cluster lets a session replace
 * its own instances, so only the client can keep two of its servers from sharing a generated ID.
 */
import { instancePath } from '../../common/codec/instance.js';
import { MultiMap } from '../../common/lib/collections/multi-map.js';
import type { InstanceSpec } from '../../common/model/instance.js';
import type * as api from '../types.js';

type Holder = Pick<api.Registration, 'revision' | 'instance'>;
type Reservation = Pick<InstanceSpec, 'service' | 'id' | 'address' | 'port'>;

export class IdReservations {
  readonly #byHolder = new Map<Holder, Reservation>();
  /** Registrations with an explicit ID, or with the same address and port, can share a path. */
  readonly #holdersByPath = new MultiMap<string, Holder>();

  /**
   * Reserves the ID for a registration that is about to request it, in place of its previous one.
   * Returns false, without a change, if the ID is generated and another server has it.
   */
  reserve(holder: Holder, reservation: Reservation, isGenerated: boolean): boolean {
    const path = instancePath(reservation.service, reservation.id);
    const holders = this.#holdersByPath.get(path);
    const isOtherServer = (other: Holder): boolean => {
      // An update can have changed the address since the reservation.
      const { address, port } = other.revision > 0 ? other.instance : this.#byHolder.get(other)!;
      return address !== reservation.address || port !== reservation.port;
    };
    if (isGenerated && !holders.has(holder) && holders.values().some(isOtherServer)) return false;
    this.release(holder);
    this.#byHolder.set(holder, reservation);
    this.#holdersByPath.add(path, holder);
    return true;
  }

  release(holder: Holder): void {
    const reservation = this.#byHolder.get(holder);
    if (reservation === undefined) return;
    this.#byHolder.delete(holder);
    this.#holdersByPath.delete(instancePath(reservation.service, reservation.id), holder);
  }
}
