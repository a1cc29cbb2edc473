/**
 * Generates the Grafana dashboards in cluster/grafana from the definitions in
 * cluster/grafana/source. `node cluster/grafana/generate.mjs` lists the output files and `--write`
 * writes them. A test checks that the committed files are up to date.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { root } from '../../scripts/staleness.mjs';
import { DAILY } from './source/daily.mjs';
import { MACHINE } from './source/machine.mjs';
import { MEMBER } from './source/member.mjs';
import { NIGHTLY } from './source/nightly.mjs';
import { arranged, DATASOURCE } from './source/panels.mjs';

const FOLDER = join('cluster', 'grafana', 'dashboards');
const ALL = [DAILY, NIGHTLY, MEMBER, MACHINE];
const CLUSTER = {
  name: 'cluster',
  label: 'Cluster',
  query: 'label_values(rollcall_build_info, cluster)',
};

/** All PromQL queries of the dashboards, with Grafana's `$variables` left unexpanded. */
export const QUERIES = ALL.flatMap(({ title, panels }) =>
  panels.flatMap(({ title: panel, targets = [] }) =>
    targets.map(({ expr }) => ({ title: `${title}: ${panel}`, expr })),
  ),
);

/** Returns the path and JSON text of each dashboard file. */
export function renderDashboards() {
  return ALL.map((dashboard) => {
    const path = join(FOLDER, `${dashboard.uid.replace('rollcall-', '')}.json`);
    return { path, text: `${JSON.stringify(render(dashboard), null, 2)}\n` };
  });
}

function render({ uid, title, from, variables = [], panels }) {
  const links = [{ type: 'dashboards', title: 'Rollcall', tags: ['rollcall'], asDropdown: false }];
  return {
    uid,
    title,
    tags: ['rollcall'],
    schemaVersion: 39,
    editable: true,
    graphTooltip: 1,
    links,
    refresh: '30s',
    time: { from, to: 'now' },
    timezone: 'browser',
    templating: { list: [datasource(), ...[CLUSTER, ...variables].map(variable)] },
    panels: arranged(panels),
  };
}

function datasource() {
  return { name: 'datasource', label: 'Prometheus', type: 'datasource', query: 'prometheus' };
}

/**
 * Renders a dashboard template variable. Its "All" value also matches series without the label,
 * such as those of an unnamed cluster.
 */
function variable({ name, label, query }) {
  return {
    name,
    label,
    type: 'query',
    query: { query, refId: name },
    refresh: 2,
    sort: 1,
    datasource: DATASOURCE,
    includeAll: true,
    multi: true,
    allValue: '.*',
    current: { text: 'All', value: '$__all' },
  };
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const isWriting = process.argv.includes('--write');
  for (const { path, text } of renderDashboards()) {
    if (isWriting) writeFileSync(join(root, path), text);
    process.stdout.write(`${path}\n`);
  }
}
