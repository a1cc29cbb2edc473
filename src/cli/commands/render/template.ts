/**
 * Mustache templates that render the catalog's instances into configuration files. Mustache is
 * logic-less, so templates cannot run code. Unknown names are rejected, because they would silently
 * render as empty text.
 */

import type { TemplateSpans } from 'mustache';
import Mustache from 'mustache';
import { getUrlParts } from '../../../common/catalog/url-parts.js';
import { findSimilarNames, formatDidYouMean } from '../../../common/lib/did-you-mean.js';
import { validateName } from '../../../common/model/path.js';
import { TEMPLATE_DEPTH_MAX } from '../../limits.js';
import type { Section, TemplateServer } from './template-servers.js';

export interface Template {
  /** The distinct services that the template references. */
  readonly services: readonly string[];
  /** Whether the template uses `ip` or `ipPort`, and so needs host names to be resolved. */
  readonly needsIp: boolean;
  render(getServers: (section: Section) => readonly TemplateServer[]): string;
}

type Token = TemplateSpans[number];

const SERVICE_SECTION = /^service\s+(\S.*)$/;
/** No service has a slash in its name, so a URL is never one. */
const SERVICE_URL = /^(https?):\/\/([^/]*)(.*)$/i;
const MAP_FIELD = /^(tags|ports)\.(.+)$/;
/**
 * Characters that are escaped in rendered values. Servers control their IDs and tags, so these must
 * not be able to inject a line or directive into the file.
 */
const UNSAFE_CHARACTERS = /[^\p{L}\p{N}_.:@%+,=~?/[\]-]/gu;

/** The server fields available in templates, in addition to `tags.NAME` and `ports.NAME`. */
export const FIELDS: readonly string[] = [
  'id',
  'sequence',
  'address',
  'ip',
  'port',
  'hostPort',
  'ipPort',
  'url',
  'protocol',
  'tls',
  'basePath',
  'weight',
  'zone',
  'state',
  'suspect',
  'primary',
] satisfies (keyof TemplateServer)[];

/**
 * Parses and validates a template. Throws an error with the line number if it is invalid. The output
 * has Unix line ends, whichever the template was saved with.
 */
export function parseTemplate(source: string): Template {
  const text = source.replace(/\r\n?/g, '\n');
  const sectionByName = new Map<string, Section>();
  // Typed as unknown because the package's typings wrongly declare the tokens of `renderTokens` as
  // strings.
  const tokens: unknown = Mustache.parse(text).map((token) =>
    validateToken(token, { text, sectionByName, depth: 0 }),
  );
  const sections = [...sectionByName.values()];
  if (sections.length === 0)
    throw new Error(
      'the template references no service: add {{#service NAME}} and {{/service NAME}}',
    );
  const writer = new Mustache.Writer();
  const options = { escape: (value: unknown) => String(value).replace(UNSAFE_CHARACTERS, '_') };
  return {
    services: [...new Set(sections.map(({ service }) => service))],
    needsIp: sections.some(({ fields }) => fields.has('ip') || fields.has('ipPort')),
    render: (getServers) => {
      const lists = sections.map((section) => [
        toViewKey('service', section.name),
        getServers(section).map((server) => toServerView(server, section)),
      ]);
      const context = new Mustache.Context(Object.fromEntries(lists));
      return writer.renderTokens(tokens as string[][], context, undefined, text, options);
    },
  };
}

/** Returns a key of the Mustache view. It has no dots, which Mustache treats as property access. */
function toViewKey(kind: 'service' | 'value' | 'has', name: string): string {
  return `${kind} ${name.replace(/[.%]/g, (character) => (character === '.' ? '%2e' : '%25'))}`;
}

/**
 * Returns the fields of a server, with two keys for each tag or port that its section uses. Mustache
 * itself would treat an empty tag as absent, and look for an absent one in an enclosing server.
 */
function toServerView(server: TemplateServer, { fields }: Section): object {
  const view: Record<string, unknown> = { ...server };
  for (const field of fields) {
    const [, map, name = ''] = MAP_FIELD.exec(field) ?? [];
    if (map !== 'tags' && map !== 'ports') continue;
    const isPresent = Object.hasOwn(server[map], name);
    view[toViewKey('has', field)] = isPresent;
    view[toViewKey('value', field)] = isPresent ? server[map][name] : '';
  }
  return view;
}

interface ParseContext {
  readonly text: string;
  readonly sectionByName: Map<string, Section>;
  /** The number of enclosing sections of any kind. */
  readonly depth: number;
  /** The innermost service section, whose servers have the fields. */
  readonly section?: Section | undefined;
}

function validateToken(token: Token, context: ParseContext): Token {
  const [type, name, start] = token;
  if (type === 'text' || type === '!' || type === '=') return token;
  const isSection = type === '#' || type === '^';
  const sectionName = isSection ? SERVICE_SECTION.exec(name)?.[1] : undefined;
  const section = sectionName === undefined ? undefined : addSection(sectionName, context);
  const validationError =
    isSection && context.depth === TEMPLATE_DEPTH_MAX
      ? `sections are nested more than ${TEMPLATE_DEPTH_MAX} deep`
      : section === undefined
        ? validateField(type, name, context)
        : validateName(section.service);
  if (validationError !== undefined) {
    const line = context.text.slice(0, start).split('\n').length;
    throw new Error(`line ${line}: ${validationError}`);
  }
  if (section === undefined) context.section!.fields.add(name);
  const fieldKey = MAP_FIELD.test(name) ? toViewKey(isSection ? 'has' : 'value', name) : name;
  if (!isSection) return [type, fieldKey, start, token[3]] as Token;
  const childContext = {
    ...context,
    depth: context.depth + 1,
    section: (type === '#' ? section : undefined) ?? context.section,
  };
  const children = (token[4] as TemplateSpans).map((child) => validateToken(child, childContext));
  const key = section === undefined ? fieldKey : toViewKey('service', section.name);
  return [type, key, start, token[2], children, token[5]] as Token;
}

/** Returns the section with this name, and records it if it is the first. */
function addSection(name: string, { sectionByName }: ParseContext): Section {
  const [, scheme, service = name, basePath = ''] = SERVICE_URL.exec(name) ?? [];
  const protocol = scheme?.toLowerCase();
  const declared = protocol === undefined ? undefined : getUrlParts({ protocol, basePath });
  return sectionByName.getOrInsertComputed(name, () => ({
    name,
    service,
    declared,
    fields: new Set(),
  }));
}

function validateField(type: string, name: string, { section }: ParseContext): string | undefined {
  if (type === '>') return `{{>${name}}}: partials are not supported`;
  if (section === undefined)
    return `{{${name}}} is outside a service section: put it between {{#service NAME}} and {{/service NAME}}`;
  if (FIELDS.includes(name) || MAP_FIELD.test(name)) return undefined;
  return `servers have no field "${name}"${formatDidYouMean(findSimilarNames(name, FIELDS))}`;
}
