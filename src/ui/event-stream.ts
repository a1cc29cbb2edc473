/**
 * Parses server-sent events from text chunks. The browser's EventSource is not used because it
 * hides heartbeats and error responses.
 */

export interface StreamEvent {
  readonly name: string;
  readonly data: string;
}

export class EventReader {
  #rest = '';

  /** Adds a chunk and returns the events that it completes. */
  take(piece: string): StreamEvent[] {
    const blocks = (this.#rest + piece).split('\n\n');
    this.#rest = blocks.pop()!;
    return blocks.flatMap(eventOf);
  }
}

function eventOf(block: string): StreamEvent[] {
  const lines = block.split('\n');
  const valuesOf = (field: string) =>
    lines
      .filter((line) => line.startsWith(`${field}:`))
      .map((line) => line.slice(field.length + 1).replace(/^ /, ''));
  const data = valuesOf('data');
  if (data.length === 0 && valuesOf('event').length === 0) return [];
  return [{ name: valuesOf('event')[0] ?? 'message', data: data.join('\n') }];
}
