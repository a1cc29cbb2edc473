/**
 * Lazily decoded tree events. An event holds the node's row as of the change and decodes fields
 * only on access, because most events are never read.
 */

import type { Cause, EventType, TreeEvent } from '../../common/model/event.js';
import type { Revision } from '../../common/model/id-types.js';
import type { InstanceExtension } from '../../common/model/instance-extension.js';
import type { KeyMetadata } from '../../common/model/key-locks.js';
import type { NodeStat, Override } from '../../common/model/node.js';
import { readRowData, readRowStat, type StoredRow } from './node-row-allocator.js';

export interface NodeSnapshot extends StoredRow {
  readonly path: string;
  readonly aclId: number;
  readonly childCount: number;
}

/** What is stored beside the node of an instance or a key. */
interface AttachedData {
  readonly override?: Override | undefined;
  readonly extension?: InstanceExtension | undefined;
  readonly keyMetadata?: KeyMetadata | undefined;
}

/** Returns a copy of the event with a different path. */
export function withEventPath(event: TreeEvent, path: string): TreeEvent {
  if (!(event instanceof NodeEvent)) return { ...event, path };
  const { aclId, childCount, bytes, offset, large } = event;
  return new NodeEvent(event, { path, aclId, childCount, bytes, offset, large }, event, event);
}

/**
 * A tree event whose `stat` and `data` are getters that decode the row. Copying it with a spread
 * would lose them.
 */
export class NodeEvent implements TreeEvent, NodeSnapshot {
  readonly type: EventType;
  readonly path: string;
  readonly revision: Revision;
  readonly ordinal: number;
  readonly cause: Cause;
  readonly aclId: number;
  declare readonly override?: Override;
  declare readonly extension?: InstanceExtension;
  declare readonly keyMetadata?: KeyMetadata;
  declare readonly wasVacant?: boolean;
  declare readonly isHidden?: boolean;
  readonly #childCount: number;
  /**
   * The buffer that contains the node's encoded row. The event refers to this buffer and not to its
   * `Slab` object, which would keep all nodes of that slab from being garbage collected.
   */
  readonly #bytes: Uint8Array;
  readonly #offset: number;
  readonly #large: Uint8Array | undefined;

  constructor(
    change: Pick<TreeEvent, 'type' | 'cause' | 'wasVacant' | 'isHidden'>,
    node: NodeSnapshot,
    position: Pick<TreeEvent, 'revision' | 'ordinal'>,
    { override, extension, keyMetadata }: AttachedData = {},
  ) {
    this.type = change.type;
    this.path = node.path;
    this.revision = position.revision;
    this.ordinal = position.ordinal;
    this.cause = change.cause;
    this.aclId = node.aclId;
    this.#childCount = node.childCount;
    this.#bytes = node.bytes;
    this.#offset = node.offset;
    this.#large = node.large;
    if (override !== undefined) this.override = override;
    if (extension !== undefined) this.extension = extension;
    if (keyMetadata !== undefined) this.keyMetadata = keyMetadata;
    if (change.wasVacant) this.wasVacant = true;
    if (change.isHidden) this.isHidden = true;
  }

  /** The node's stat, decoded into a new object on each access. */
  get stat(): NodeStat {
    return readRowStat(this, this.#childCount);
  }

  get data(): Uint8Array {
    return readRowData(this);
  }

  get childCount(): number {
    return this.#childCount;
  }

  get bytes(): Uint8Array {
    return this.#bytes;
  }

  get offset(): number {
    return this.#offset;
  }

  get large(): Uint8Array | undefined {
    return this.#large;
  }

  /**
   * True if the event has none of the rarely used fields (`wasVacant`, `isHidden`, `override`,
   * `extension`, `keyMetadata`, `large`), so the event history can store it in compact form.
   */
  get isPlain(): boolean {
    if (this.wasVacant || this.isHidden || this.keyMetadata !== undefined) return false;
    return this.#large === undefined && this.override === undefined && this.extension === undefined;
  }
}
