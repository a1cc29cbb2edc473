/** `rollcall tree watch PATH`: streams the changes of a node, its children or its whole subtree. */

import { InvalidArgumentError, Option } from 'commander';
import type * as api from '../../../client/index.js';
import { count } from '../../../common/format/units.js';
import type { Command, Flags } from '../../command-helpers.js';
import { describeResync, STALE_NOTE } from '../../instance-event-format.js';
import { toIsoTime } from '../../json-output.js';
import { isDataFormat, parsePath } from '../../option-parsers.js';
import { paintEvent, printable, printEvent, printLine } from '../../output.js';
import { describePayload, toPayloadJson } from '../../values/node-data.js';

type WatchFlags = Flags & {
  readonly scope: api.WatchScopeName;
  readonly from: 'now' | 'snapshot' | number;
};

export function addTreeWatch(group: Command): void {
  group
    .child('watch', 'stream the changes of a node; the node need not exist yet')
    .argument('<path>', 'path of the node', parsePath)
    .addOption(
      new Option('--scope <scope>', 'watch only the node, its children, or its whole subtree')
        .choices(['node', 'children', 'subtree'])
        .default('node'),
    )
    .option(
      '--from <where>',
      'snapshot (current state first), now, or a revision to resume after',
      parseFrom,
      'snapshot',
    )
    .output()
    .clientAction(runWatch)
    .examples([
      ['/config --scope subtree', 'the current state, then each change'],
      ['/leader --from now', 'changes only'],
      ['/jobs --scope children --from 5312', 'everything after that revision'],
      ["/config -o json | jq -r '(.nodes[]? // .).data // empty'", 'the value, then each new one'],
    ]);
}

async function runWatch(client: api.Client, path: string, flags: WatchFlags): Promise<void> {
  const { output, scope, from } = flags;
  // Fail fast if the cluster is unreachable at startup. Later connection losses are tolerated.
  await client.ready();
  await using watch = client.watch(path, { scope, from });
  const formatEvent = createTreeEventFormatter(path);
  for await (const event of watch) {
    const position = { time: Date.now(), revision: watch.revision };
    if (isDataFormat(output)) {
      for (const row of toTreeEventRows(event, position)) await printEvent(row, output);
    } else {
      for (const { type, text } of formatEvent(event, position)) printLine(paintEvent(text, type));
    }
  }
}

function parseFrom(text: string): WatchFlags['from'] {
  if (text === 'now' || text === 'snapshot') return text;
  const revision = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(revision)) return revision;
  throw new InvalidArgumentError('Expected snapshot, now, or a revision.');
}

/** The local time at which an event was received, and the revision that the watch has reached. */
interface WatchPosition {
  readonly time: number;
  readonly revision: number;
}

interface TypedLine {
  readonly type: string;
  readonly text: string;
}

/**
 * Returns a function that formats watch events as text lines. It reports that the watch is up to
 * date (`live`) only after it had been stale.
 */
export function createTreeEventFormatter(
  path: string,
): (event: api.WatchEvent, position: WatchPosition) => TypedLine[] {
  let isStale = false;
  let clusterEpoch: string | undefined;
  return (event, position) => {
    const timeOfDay = new Date(position.time).toTimeString().slice(0, 8);
    const wasStale = isStale;
    isStale = event.type === 'stale';
    switch (event.type) {
      case 'snapshot': {
        const resyncNote = describeResync(event, clusterEpoch);
        clusterEpoch = event.clusterEpoch;
        const headerLine = `${timeOfDay} snapshot ${printable(path)}  ${count(event.nodes.length, 'node')}${resyncNote}`;
        const nodes = event.nodes.map((node) => ({ type: '', text: formatNodeLine(node) }));
        return [{ type: event.type, text: `${headerLine}  rev ${event.revision}` }, ...nodes];
      }
      case 'change':
        return event.changes.map((change) => formatChangeLine(change, timeOfDay, event.revision));
      case 'stale':
        return [
          {
            type: event.type,
            text: `${timeOfDay} stale    ${STALE_NOTE}  rev ${position.revision}`,
          },
        ];
      case 'live':
        if (!wasStale) return [];
        return [
          {
            type: event.type,
            text: `${timeOfDay} live     up to date again  rev ${event.revision}`,
          },
        ];
    }
  };
}

function formatNodeLine(node: api.TreeNode): string {
  const rev = node.stat.modifyRevision;
  return `                  ${printable(node.path)}  ${describePayload(node)}  rev ${rev}`;
}

function formatChangeLine(change: api.TreeChange, timeOfDay: string, revision: number): TypedLine {
  const { type, path, node, cause } = change;
  const causeSuffix = cause === 'client' ? '' : `  (${cause})`;
  const payload = type === 'deleted' ? '' : `  ${describePayload(node)}`;
  const text = `${timeOfDay} ${type.padEnd(8)} ${printable(path)}${payload}${causeSuffix}  rev ${revision}`;
  return { type, text };
}

/**
 * Converts an event to JSON rows: one per changed node, or a single row with all nodes for a
 * snapshot.
 */
export function toTreeEventRows(event: api.WatchEvent, position: WatchPosition): object[] {
  const time = toIsoTime(position.time);
  switch (event.type) {
    case 'snapshot': {
      const { type, revision, nodes, resync, clusterEpoch } = event;
      const epochField = clusterEpoch ? { clusterEpoch } : {};
      const row = { type, time, revision, nodes: nodes.map(toNodeJson), ...epochField };
      return [resync ? { ...row, marked: resync } : row];
    }
    case 'change':
      return event.changes.map(({ type, node, cause }) => {
        return { type, time, revision: event.revision, ...toNodeJson(node), cause };
      });
    case 'stale':
      return [{ type: event.type, time, revision: position.revision }];
    case 'live':
      return [{ type: event.type, time, revision: event.revision }];
  }
}

function toNodeJson(node: api.TreeNode): object {
  const { path, stat } = node;
  return { path, ...toPayloadJson(node), version: stat.version, owner: stat.owner };
}
