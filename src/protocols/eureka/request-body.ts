/**
 * A request body from a Eureka client, parsed from JSON or XML. Any field may be missing, null, a
 * string or a number.
 */
import { SaxesParser } from 'saxes';
import { invalid } from '../../model/errors.js';
import { HTTP_BODY_DEPTH_MAX } from '../../model/limits.js';

export type Said = Readonly<Record<string, unknown>>;

export function textOf(said: Said, name: string): string {
  const value = said[name];
  if (value === undefined || value === null) return '';
  if (typeof value === 'object') throw invalid(`"${name}" must be a string`);
  return String(value);
}

/** Returns a numeric field, or 0 if it is missing or not a number. */
export function numberOf(said: Said, name: string): number {
  const value = Number(textOf(said, name));
  return Number.isFinite(value) ? value : 0;
}

/** Parses a registration body and returns its `instance` object. */
export function instanceIn(text: string): Said {
  const said = text.trimStart().startsWith('<') ? fromXml(text) : fromJson(text);
  const { instance } = said;
  if (typeof instance === 'object' && instance !== null) return instance as Said;
  throw invalid('the request body must contain an "instance" object');
}

function fromJson(text: string): Said {
  try {
    const said: unknown = JSON.parse(text);
    if (typeof said === 'object' && said !== null) return said as Said;
  } catch {
    // Reported below with a generic message, because the parser's error quotes part of the input.
  }
  throw invalid('the request body must be a JSON object or XML');
}

interface Element {
  readonly name: string;
  text: string;
  readonly fields: Record<string, unknown>;
}

/**
 * Parses XML into the shape of Eureka's JSON: attributes become "@name" fields, and the text next
 * to them becomes "$".
 */
function fromXml(text: string): Said {
  const parser = new SaxesParser();
  const open: Element[] = [{ name: '', text: '', fields: {} }];
  parser.on('opentag', ({ name, attributes }) => {
    if (open.length > HTTP_BODY_DEPTH_MAX) throw invalid('the XML is nested too deeply');
    const own = Object.entries(attributes).map(([key, value]) => [`@${key}`, value]);
    open.push({ name, text: '', fields: Object.fromEntries(own) });
  });
  parser.on('text', (more) => {
    open.at(-1)!.text += more;
  });
  parser.on('closetag', () => {
    const { name, text: around, fields } = open.pop()!;
    const inner = around.trim();
    const isText = Object.keys(fields).length === 0;
    open.at(-1)!.fields[name] = isText ? inner : { ...fields, ...(inner !== '' && { $: inner }) };
  });
  parser.on('error', () => {
    throw invalid('the request body is not well-formed XML');
  });
  parser.write(text).close();
  return open[0]!.fields;
}
