/**
 * The children of one node, sorted by name. They are stored in sorted chunks of bounded size, so
 * that inserting, removing and paging stay cheap from one child to millions. Siblings share their
 * parent's path, so comparing full paths is the same as comparing names.
 */
import { assert } from '../../common/lib/assert.js';
import { compareByCreation, type NameChunk, type NameList } from '../../common/model/node.js';

export interface ListedChild {
  readonly path: string;
  readonly createRevision: number;
  readonly ordinal: number;
}

/**
 * Maximum number of children per chunk. Shifting half a chunk is a short memmove, and a million
 * children need only a few thousand chunks.
 */
const CHUNK_MAX = 512;
/** Two adjacent chunks are merged if their combined size is at most this. */
const CHUNK_MERGED_MAX = CHUNK_MAX / 2;

/** A chunk that has `names` belongs to a `NameList` snapshot, and is copied before it is modified. */
type Chunk<Child> = Child[] & { names?: ChildNames };

export class ChildList<Child extends ListedChild> {
  readonly #chunks: Chunk<Child>[] = [];
  #size = 0;
  /**
   * Lazily built cache of the children in creation order. A newly created child is appended to it;
   * any other change discards it.
   */
  #byCreation: Child[] | undefined;
  /** The total length of all child names. */
  #nameCharacters = 0;
  /** Lazily built cache of the name list, discarded on the next change. */
  #names: NameList | undefined;

  get size(): number {
    return this.#size;
  }

  insert(child: Child): void {
    const chunkIndex = this.#findChunkIndex(child.path);
    const chunk = this.#getWritableChunk(chunkIndex);
    this.#size++;
    this.#nameCharacters += nameLength(child);
    this.#names = undefined;
    this.#appendToCreationOrder(child);
    if (chunk === undefined) {
      this.#chunks.push([child]);
      return;
    }
    const position = lowerBound(chunk, child.path);
    assert(chunk[position]?.path !== child.path, 'child listed twice');
    chunk.splice(position, 0, child);
    if (chunk.length > CHUNK_MAX) this.#split(chunkIndex, position);
  }

  remove(child: Child): void {
    const chunkIndex = this.#findChunkIndex(child.path);
    const chunk = this.#getWritableChunk(chunkIndex) ?? [];
    const position = lowerBound(chunk, child.path);
    assert(chunk[position] === child, 'child not listed');
    chunk.splice(position, 1);
    this.#size--;
    this.#nameCharacters -= nameLength(child);
    this.#names = undefined;
    this.#byCreation = undefined;
    if (chunk.length < CHUNK_MERGED_MAX / 2) this.#merge(chunkIndex);
  }

  /**
   * Returns a cursor over the children in name order, starting at the first one at or after `path`.
   * It is valid until the next change.
   */
  cursor(path = ''): ChildCursor<Child> {
    const chunkIndex = this.#findChunkIndex(path);
    const position = lowerBound(this.#chunks[chunkIndex] ?? [], path);
    return new ChildCursor(this.#chunks, chunkIndex, position);
  }

  /** Appends all children to `list` in name order. */
  appendTo(list: Child[]): void {
    for (const chunk of this.#chunks) {
      for (const child of chunk) list.push(child);
    }
  }

  /**
   * Returns an immutable snapshot of the child names, which a response may retain. The same object
   * is returned until the next change.
   */
  names(): NameList {
    this.#names ??= {
      size: this.#size,
      bytes: this.#nameCharacters,
      parts: this.#chunks.map(getChunkNames),
    };
    return this.#names;
  }

  /**
   * Returns the children in creation order. The array must not be modified and is valid until the
   * next change.
   */
  byCreation(): readonly Child[] {
    this.#byCreation ??= this.#chunks.flat().sort(compareByCreation);
    return this.#byCreation;
  }

  /** Returns the index of the last chunk that starts at or before `path`, or 0 if there is none. */
  #findChunkIndex(path: string): number {
    let low = 0;
    let high = this.#chunks.length - 1;
    // Fast path for the last chunk, which receives sequential names and all nodes loaded from a
    // checkpoint.
    if (high > 0 && this.#chunks[high]![0]!.path <= path) return high;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.#chunks[middle]![0]!.path <= path) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  #getWritableChunk(chunkIndex: number): Child[] | undefined {
    const chunk = this.#chunks[chunkIndex];
    if (chunk?.names === undefined) return chunk;
    const copy = chunk.slice();
    this.#chunks[chunkIndex] = copy;
    return copy;
  }

  /**
   * Splits an oversized chunk. An append, as with sequential names, leaves the old chunk full; any
   * other insert splits it in half.
   */
  #split(chunkIndex: number, position: number): void {
    const chunk = this.#chunks[chunkIndex]!;
    const isAppend = chunkIndex === this.#chunks.length - 1 && position === chunk.length - 1;
    const upperChunk = chunk.splice(isAppend ? chunk.length - 1 : chunk.length >>> 1);
    this.#chunks.splice(chunkIndex + 1, 0, upperChunk);
  }

  #merge(chunkIndex: number): void {
    const chunk = this.#chunks[chunkIndex]!;
    const nextChunk = this.#chunks[chunkIndex + 1];
    if (chunk.length === 0) {
      this.#chunks.splice(chunkIndex, 1);
    } else if (nextChunk !== undefined && chunk.length + nextChunk.length <= CHUNK_MERGED_MAX) {
      this.#chunks.splice(chunkIndex, 2, chunk.concat(nextChunk));
    }
  }

  #appendToCreationOrder(child: Child): void {
    const childrenByCreation = this.#byCreation;
    if (childrenByCreation === undefined) return;
    const newestChild = childrenByCreation.at(-1);
    if (newestChild === undefined || compareByCreation(newestChild, child) < 0)
      childrenByCreation.push(child);
    else this.#byCreation = undefined;
  }
}

export class ChildCursor<Child extends ListedChild> {
  readonly #chunks: readonly (readonly Child[])[];
  #chunk: number;
  #position: number;

  constructor(chunks: readonly (readonly Child[])[], chunk: number, position: number) {
    this.#chunks = chunks;
    this.#chunk = chunk;
    this.#position = position;
  }

  next(): Child | undefined {
    for (;;) {
      const chunk = this.#chunks[this.#chunk];
      if (chunk === undefined) return undefined;
      if (this.#position < chunk.length) return chunk[this.#position++];
      this.#chunk++;
      this.#position = 0;
    }
  }
}

function getChunkNames(chunk: Chunk<ListedChild>): ChildNames {
  chunk.names ??= new ChildNames(chunk);
  return chunk.names;
}

function nameLength({ path }: ListedChild): number {
  return path.length - path.lastIndexOf('/') - 1;
}

function lowerBound(chunk: readonly ListedChild[], path: string): number {
  let low = 0;
  let high = chunk.length;
  if (high > 0 && chunk[high - 1]!.path < path) return high;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (chunk[middle]!.path < path) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * An immutable view of the names in one chunk of a few hundred children. The underlying array is
 * never modified.
 */
class ChildNames implements NameChunk {
  readonly #children: readonly { readonly path: string }[];
  /** The offset at which the name starts in each child's path. */
  readonly #start: number;

  constructor(children: readonly { readonly path: string }[]) {
    this.#children = children;
    this.#start = (children[0]?.path.lastIndexOf('/') ?? 0) + 1;
  }

  get size(): number {
    return this.#children.length;
  }

  at(index: number): string {
    return this.#children[index]!.path.slice(this.#start);
  }
}
