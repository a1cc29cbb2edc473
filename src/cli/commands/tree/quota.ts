/** `rollcall tree quota|du`: manages subtree quotas, and shows node and byte usage by subtree. */

import type { Client, QuotaView } from '../../../client/index.js';
import { describeSize } from '../../../common/format/units.js';
import { findSimilarNames, formatDidYouMean } from '../../../common/lib/did-you-mean.js';
import { isWithin, ROOT } from '../../../common/model/path.js';
import type { Command, Flags } from '../../command-helpers.js';
import { type Exit, Failure, UsageError } from '../../errors.js';
import { nodeNotFoundError, withPathHint } from '../../hints/not-found.js';
import { isDataFormat, parseCount, parsePath, parseSizeOption } from '../../option-parsers.js';
import { type Column, printRows, printText } from '../../output.js';
import { listNodes } from '../../paginated-listing.js';

type QuotaOptions = Flags & {
  readonly nodes?: number;
  readonly bytes?: number;
};

const COLUMNS: readonly Column<QuotaView>[] = [
  { title: 'PATH', value: (row) => row.path },
  { title: 'NODES', value: formatNodeUsage, align: 'right' },
  { title: 'BYTES', value: formatByteUsage, align: 'right' },
];

export function addQuota(tree: Command): void {
  const group = tree.child('quota', 'list, set or remove limits on the size of subtrees').examples([
    ['', 'all quotas, and how much of each is used'],
    ['set /teams/a --nodes 1000', 'limit a subtree'],
  ]);
  group
    .list('list quotas and their usage')
    .argument('[path]', 'only the quota of this subtree', parsePath)
    .output()
    .quickAction(async (client, path: string | undefined, { output }: Flags) => {
      await printRows(await readQuotas(client, path), output, {
        row: (quota) => quota,
        columns: COLUMNS,
      });
    })
    .examples([['/teams/a', 'how much of this quota is used']]);
  group
    .child('set', 'limit the size of a subtree')
    .argument('<path>', 'the root of the subtree', parsePath)
    .option('--nodes <n>', 'maximum number of nodes, including the root', parseCount)
    .option('--bytes <size>', 'maximum total data size, such as 64K or 10M', parseSizeOption)
    .quickAction(changeQuota)
    .examples([
      ['/teams/a --nodes 1000 --bytes 10M', 'limits that are not specified stay unchanged'],
    ]);
  group
    .child('remove', 'remove the quota of a subtree')
    .argument('<path>', 'the root of the subtree', parsePath)
    .quickAction(removeQuota)
    .examples([['/teams/a', 'its nodes are kept']]);
}

async function removeQuota(client: Client, path: string): Promise<void> {
  const quotas = await client.admin.quotas();
  if (!quotas.some((quota) => quota.path === path)) throw createNoQuotaError(quotas, path);
  const revision = await client.admin.setQuota(path, {});
  printText(`${path} quota removed, revision ${revision}`);
}

async function readQuotas(client: Client, path: string | undefined): Promise<readonly QuotaView[]> {
  const quotas = await client.admin.quotas();
  if (path === undefined) return quotas;
  const matchingQuotas = quotas.filter((quota) => quota.path === path);
  if (matchingQuotas.length === 0) throw createNoQuotaError(quotas, path);
  return matchingQuotas;
}

async function changeQuota(client: Client, path: string, options: QuotaOptions): Promise<void> {
  if (options.nodes === undefined && options.bytes === undefined)
    throw new UsageError('missing limit', 'add --nodes, --bytes or both');
  const quotas = await client.admin.quotas();
  const existingQuota = quotas.find((quota) => quota.path === path);
  if ((await client.get(path)) === undefined) throw await nodeNotFoundError(client, path);
  const maxNodes = options.nodes ?? existingQuota?.maxNodes;
  const maxBytes = options.bytes ?? existingQuota?.maxBytes;
  const setQuota = () => client.admin.setQuota(path, { maxNodes, maxBytes });
  const revision = await withPathHint(client, path, setQuota);
  const updatedQuota = (await client.admin.quotas()).find((quota) => quota.path === path);
  const usageSuffix = updatedQuota === undefined ? '' : `: ${describeQuota(updatedQuota)}`;
  printText(`${path} quota set, revision ${revision}${usageSuffix}`);
}

function createNoQuotaError(quotas: readonly QuotaView[], path: string): Exit {
  const paths = quotas.map((quota) => quota.path);
  const suggestion = formatDidYouMean(findSimilarNames(path, paths));
  const hint = 'list quotas with `rollcall tree quota`';
  return new Failure(`no quota is set on ${path}${suggestion}`, hint);
}

/** Formats quota usage, for example "12 of 1000 nodes, 3.4 KiB of 10.0 MiB". */
export function describeQuota(quota: QuotaView): string {
  const parts = [
    ...(quota.maxNodes === 0 ? [] : [`${formatNodeUsage(quota)} nodes`]),
    ...(quota.maxBytes === 0 ? [] : [formatByteUsage(quota)]),
  ];
  return parts.join(', ');
}

export function formatNodeUsage({
  nodes,
  maxNodes,
}: Pick<QuotaView, 'nodes' | 'maxNodes'>): string {
  return maxNodes === 0 ? String(nodes) : `${nodes} of ${maxNodes}`;
}

function formatByteUsage({ bytes, maxBytes }: QuotaView): string {
  const usedSize = describeSize(bytes);
  return maxBytes === 0 ? usedSize : `${usedSize} of ${describeSize(maxBytes)}`;
}

type DuOptions = Flags & { readonly depth: number };

interface UsageRow extends Usage {
  readonly quota: QuotaView | undefined;
}

const USAGE_COLUMNS: readonly Column<UsageRow>[] = [
  { title: 'NODES', value: (row) => String(row.nodes), align: 'right' },
  { title: 'BYTES', value: (row) => describeSize(row.bytes), align: 'right' },
  { title: 'QUOTA', value: ({ quota }) => (quota === undefined ? '' : describeQuota(quota)) },
  { title: 'PATH', value: (row) => row.path },
];

export function addDu(group: Command): void {
  group
    .child('du', 'show node count and data size per subtree, largest first')
    .argument('[path]', 'root of the subtree', parsePath, ROOT)
    .option('--depth <n>', 'number of levels to show below the path', parseCount, 1)
    .output()
    .quickAction(runDu)
    .examples([
      ['', 'find the largest part of the tree'],
      ['/services --depth 0', 'only the total'],
      ['/config --depth 2 -o json', 'bytes as numbers, with quotas'],
    ]);
}

async function runDu(client: Client, path: string, options: DuOptions): Promise<void> {
  const { output, depth } = options;
  const quotas = await client.admin.quotas();
  const usage = await withPathHint(client, path, () => sumUsage(client, path, depth));
  const rows = usage.map((sum) => ({ ...sum, quota: quotas.find((q) => q.path === sum.path) }));
  await printRows(rows, output, {
    row: ({ quota = null, ...sum }) => ({ ...sum, quota }),
    columns: USAGE_COLUMNS,
  });
  if (isDataFormat(output)) return;
  for (const line of describeAncestorQuotas(quotas, path)) printText(line);
}

async function sumUsage(client: Client, path: string, depth: number): Promise<Usage[]> {
  const aggregator = new UsageAggregator(path, depth);
  for await (const node of listNodes(client, path, true))
    aggregator.add(node.path, node.stat.dataLength);
  return aggregator.list();
}

/**
 * Describes the quotas on ancestors of `path`. They limit this subtree too, but are shared with
 * others.
 */
function describeAncestorQuotas(quotas: readonly QuotaView[], path: string): string[] {
  return quotas
    .filter((quota) => quota.path !== path && isWithin(path, quota.path))
    .map((quota) => `within the quota of ${quota.path}: ${describeQuota(quota)}`);
}

interface Usage {
  readonly path: string;
  readonly nodes: number;
  readonly bytes: number;
}

/**
 * Accumulates usage during a tree walk. It stores one total per reported subtree, not one entry per
 * node.
 */
export class UsageAggregator {
  readonly #root: string;
  readonly #depth: number;
  readonly #sums = new Map<string, { nodes: number; bytes: number }>();

  /** `depth` is the number of levels below the root that get their own total. */
  constructor(root: string, depth: number) {
    this.#root = root;
    this.#depth = depth;
  }

  /** Adds a node to the total of every reported subtree that contains it. */
  add(path: string, bytes: number): void {
    if (!isWithin(path, this.#root)) return;
    this.#addToSum(this.#root, bytes);
    let prefixEnd = this.#root === ROOT ? 0 : this.#root.length;
    for (let level = 1; level <= this.#depth && prefixEnd < path.length && path !== ROOT; level++) {
      const slash = path.indexOf('/', prefixEnd + 1);
      prefixEnd = slash < 0 ? path.length : slash;
      this.#addToSum(path.slice(0, prefixEnd), bytes);
    }
  }

  /** Returns the totals, largest first, with the root's grand total last. */
  list(): Usage[] {
    const sums = [...this.#sums].map(([path, sum]) => ({ path, ...sum }));
    const subtrees = sums.filter(({ path }) => path !== this.#root);
    subtrees.sort((a, b) => b.bytes - a.bytes || b.nodes - a.nodes || (a.path < b.path ? -1 : 1));
    return [...subtrees, ...sums.filter(({ path }) => path === this.#root)];
  }

  #addToSum(path: string, bytes: number): void {
    const sum = this.#sums.get(path);
    if (sum === undefined) this.#sums.set(path, { nodes: 1, bytes });
    else {
      sum.nodes++;
      sum.bytes += bytes;
    }
  }
}
