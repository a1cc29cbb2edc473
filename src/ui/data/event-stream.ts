/**
 * Parses server-sent events from text chunks. The browser's EventSource is not used because it
 * hides heartbeats and error responses.
 */

export interface StreamEvent {
  readonly name: string;
  readonly data: string;
}

export class EventReader {
  #buffered = '';

  /** Adds a chunk and returns the events that it completes. */
  push(chunk: string): StreamEvent[] {
    const blocks = (this.#buffered + chunk).split('\n\n');
    this.#buffered = blocks.pop()!;
    return blocks.flatMap(parseEvent);
  }
}

function parseEvent(block: string): StreamEvent[] {
  const lines = block.split('\n');
  const getFieldValues = (field: string) =>
    lines
      .filter((line) => line.startsWith(`${field}:`))
      .map((line) => line.slice(field.length + 1).replace(/^ /, ''));
  const data = getFieldValues('data');
  if (data.length === 0 && getFieldValues('event').length === 0) return [];
  return [{ name: getFieldValues('event')[0] ?? 'message', data: data.join('\n') }];
}
