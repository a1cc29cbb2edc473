/**
 * `rollcall doctor`: diagnoses current and imminent problems of the cluster and its machines, with
 * a hint for each.
 */

import { writeFile } from 'node:fs/promises';
import { gzipSync } from 'node:zlib';
import type { Client } from '../../../client/index.js';
import type { MemberView } from '../../../format/member-health.js';
import { describeSize } from '../../../format/units.js';
import { VERSION } from '../../../gen/version.js';
import { PRIVATE_FILE } from '../../../lib/fs/directories.js';
import { isRollcallError } from '../../../model/errors.js';
import { askMember, readPast, readPicture, readUnhealthy } from '../../cluster-status.js';
import type { Command, Flags } from '../../context.js';
import { readMetrics } from '../../direct-fetch.js';
import { EXIT, Exit } from '../../errors.js';
import { eventRow, isoTime, summaryRow, timedRow } from '../../json-output.js';
import { jsonText, note, paint, printLine, printObject } from '../../output.js';
import { isDataFormat } from '../../parse.js';
import { takeFirst } from '../../walk.js';
import {
  type ClusterFacts,
  type Finding,
  findAll,
  type MemberFacts,
  reportLines,
  wellChecks,
} from './report.js';

const STYLES = { broken: 'red', warning: 'yellow', ok: 'green' } as const;

type DoctorFlags = Flags & { readonly bundle?: string };

export function addDoctor(program: Command): void {
  program
    .child('doctor', 'diagnose the members and their machines, and suggest fixes')
    .option('--bundle <file>', 'write a support bundle to a new file')
    .output()
    .quickAction(runDoctor)
    .examples([
      ['', 'exit code 0: no findings; 1: findings; 3: no quorum'],
      ['-o json | jq -r ".findings[].hint"', 'for scripts'],
      ['--bundle trouble.json.gz', 'contains no node data, keys or tokens'],
    ]);
}

async function runDoctor(client: Client, { output, bundle }: DoctorFlags): Promise<void> {
  const facts = await readFacts(client);
  const findings = findAll(facts);
  if (bundle !== undefined) {
    const bytes = await writeBundle(bundle, await bundleOf(client, facts, findings));
    note(`wrote ${bundle}, ${bytes}: it contains service names, addresses and log lines`);
  }
  if (isDataFormat(output)) await printObject(reportRow(facts, findings), output);
  else {
    const lines = reportLines(facts, findings, (text, level) => paint(STYLES[level], text));
    for (const line of lines) printLine(line);
  }
  if (!facts.status.hasQuorum) throw new Exit(EXIT.noQuorum);
  if (findings.length > 0) throw new Exit(EXIT.failure);
}

function reportRow(facts: ClusterFacts, findings: readonly Finding[]): object {
  const examined = facts.members.map(({ member, examination, clock }) => {
    return { name: member.name, examination: examination ?? null, clock: clock ?? null };
  });
  return { findings, ok: wellChecks(facts, findings), members: examined };
}

/**
 * Timeout of a diagnose request. A member's self-check takes at most two seconds, and a forwarding
 * member allows it half of this timeout.
 */
const EXAMINATION_TIMEOUT_MS = 5_000;

async function readFacts(client: Client): Promise<ClusterFacts> {
  const { standing: status, members } = await readPicture(client);
  const [examined, unhealthy] = await Promise.all([
    Promise.all(members.map((row) => examine(client, row))),
    readUnhealthy(client, status.hasQuorum),
  ]);
  return { status, members: examined, unhealthy, now: Date.now() };
}

async function examine(client: Client, row: MemberView): Promise<MemberFacts> {
  const { diagnosis } = client.admin;
  try {
    const ask = askMember(row.member, (to) => diagnosis.diagnose(to), EXAMINATION_TIMEOUT_MS);
    return { ...row, examination: await ask, unexamined: '' };
  } catch (error) {
    const unexamined = isRollcallError(error) ? error.message : String(error);
    return { ...row, examination: undefined, unexamined };
  }
}

/** The support bundle includes the events of the last 24 hours. */
const SINCE_MS = 24 * 3_600_000;
const ACTS_MAX = 200;
const METRICS_TIMEOUT_MS = 3_000;

/**
 * Writes the support bundle as JSON, so that the user can review it before sending it. It never
 * contains node data, keys, tokens or environment variables. Returns the formatted file size.
 * Rejects if the file already exists.
 */
async function writeBundle(file: string, content: object): Promise<string> {
  const text = `${jsonText(content, 2)}\n`;
  const bytes = file.endsWith('.gz') ? gzipSync(text) : Buffer.from(text);
  // Make the file private, because it contains service names and addresses.
  await writeFile(file, bytes, { mode: PRIVATE_FILE, flag: 'wx' });
  return describeSize(bytes.length);
}

async function bundleOf(client: Client, facts: ClusterFacts, findings: readonly Finding[]) {
  const { members, status, unhealthy, now } = facts;
  const [events, acts, all] = await Promise.all([
    readPast(client, now - SINCE_MS).then(({ events: past }) => past.map(eventRow), reasonOf),
    takeFirst(client.admin.audit({ consistency: 'session' }), ACTS_MAX).then(
      (found) => found.map(timedRow),
      reasonOf,
    ),
    Promise.all(members.map(memberRow)),
  ]);
  return {
    time: isoTime(now),
    command: { version: VERSION, node: process.versions.node, platform: process.platform },
    findings,
    status,
    unhealthy: unhealthy?.map(summaryRow) ?? null,
    members: all,
    events,
    acts,
  };
}

async function memberRow({ member, view, ...rest }: MemberFacts): Promise<object> {
  const metrics = view === undefined ? null : await metricsOf(member.httpAddress);
  return { member, view: view ?? null, ...rest, metrics };
}

/** Returns a member's metric lines, or an error message if they cannot be fetched. */
function metricsOf(address: string): Promise<readonly string[] | string> {
  const asked = readMetrics(address, METRICS_TIMEOUT_MS);
  return asked.then((text) => text.split('\n').filter((line) => /^[^#]/.test(line)), reasonOf);
}

/**
 * Converts an error to text for the bundle, so that one unavailable section does not fail the
 * others.
 */
function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
