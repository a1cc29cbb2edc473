/** What a client of Eureka sends, in JSON or in XML: fields of which any may be missing, null, a text or a number. */
import { SaxesParser } from 'saxes';
import { invalid } from '../../model/errors.js';
import { HTTP_BODY_DEPTH_MAX } from '../../model/limits.js';

export type Said = Readonly<Record<string, unknown>>;

export function textOf(said: Said, name: string): string {
  const value = said[name];
  if (value === undefined || value === null) return '';
  if (typeof value === 'object') throw invalid(`"${name}" must be a text`);
  return String(value);
}

/** 0 where it says none. */
export function numberOf(said: Said, name: string): number {
  const value = Number(textOf(said, name));
  return Number.isFinite(value) ? value : 0;
}

/** The instance that a registration is about. */
export function instanceIn(text: string): Said {
  const said = text.trimStart().startsWith('<') ? fromXml(text) : fromJson(text);
  const { instance } = said;
  if (typeof instance === 'object' && instance !== null) return instance as Said;
  throw invalid('the body must have an "instance"');
}

function fromJson(text: string): Said {
  try {
    const said: unknown = JSON.parse(text);
    if (typeof said === 'object' && said !== null) return said as Said;
  } catch {
    // Said below: what the parser says names characters of the text.
  }
  throw invalid('the body must be a JSON object, or XML');
}

interface Element {
  readonly name: string;
  text: string;
  readonly fields: Record<string, unknown>;
}

/** As JSON would have said it: attributes by "@name", and the text beside them by "$". */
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
    throw invalid('the body is no XML that can be read');
  });
  parser.write(text).close();
  return open[0]!.fields;
}
