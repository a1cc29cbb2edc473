/** Formats the tables of docs/reference/callers.md. */
import { CALLERS, type Caller } from './callers.js';
import { SITUATIONS, type Situation, type SituationName } from './situations.js';

/** How long each caller, by name, took to follow the change of each situation. */
export type DelaysMs = Partial<Record<SituationName, Readonly<Record<string, number>>>>;

/** Times are rounded up to these, because they vary between runs. */
const STEPS_S = [1, 2, 3, 5, 10, 15, 30];

export function isTested({ service, situations }: Caller, { name, services }: Situation): boolean {
  return (services?.includes(service) ?? true) && (situations?.includes(name) ?? true);
}

function formatCell(caller: Caller, situation: Situation, delaysMs: DelaysMs): string {
  if (!isTested(caller, situation)) return '–';
  const limit = caller.limits?.[situation.name];
  if (limit !== undefined) return `[**No**](#${limit.heading.toLowerCase().replaceAll(' ', '-')})`;
  if (situation.isEven || situation.excluded) return 'Yes';
  const seconds = (delaysMs[situation.name]?.[caller.name] ?? 0) / 1000;
  return `${STEPS_S.find((step) => step >= seconds) ?? Math.ceil(seconds)} s`;
}

function formatSettings({ properties = [], setup }: Caller): string {
  return setup ?? properties.map((property) => `\`${property}\``).join(', ');
}

function formatTable(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const formatRow = (cells: readonly string[]) => `| ${cells.join(' | ')} |\n`;
  return `${formatRow(header)}${'|---'.repeat(header.length)}|\n${rows.map(formatRow).join('')}`;
}

/** Replaces the document's two tables of callers: the results, and then the settings. */
export function replaceTables(document: string, delaysMs: DelaysMs): string {
  const results = formatTable(
    ['Caller', ...SITUATIONS.map(({ name }) => name)],
    CALLERS.map((caller) => [
      caller.title,
      ...SITUATIONS.map((situation) => formatCell(caller, situation, delaysMs)),
    ]),
  );
  const settings = formatTable(
    ['Caller', 'Settings'],
    CALLERS.map((caller) => [caller.title, formatSettings(caller)]),
  );
  const [before, between, after] = document.split(/^\| Caller \|.*\n(?:\|.*\n)*/m);
  return `${before}${results}${between}${settings}${after}`;
}

export const removeTimes = (document: string): string => document.replaceAll(/\| \d+ s/g, '| TIME');
