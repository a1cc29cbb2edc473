/**
 * Generates the Grafana dashboards in cluster/grafana from the definitions in
 * cluster/grafana/source. `node cluster/grafana/generate.mjs` lists the output files and `--write`
 * writes them. A test checks that the committed files are up to date.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { root } from '../../scripts/staleness.mjs';
import { DAILY_DASHBOARD } from './source/daily.mjs';
import { MACHINE_DASHBOARD } from './source/machine.mjs';
import { MEMBER_DASHBOARD } from './source/member.mjs';
import { ON_CALL_DASHBOARD } from './source/nightly.mjs';
import { DATASOURCE, layOutPanels } from './source/panels.mjs';

const OUTPUT_DIR = join('cluster', 'grafana', 'dashboards');
const DASHBOARDS = [DAILY_DASHBOARD, ON_CALL_DASHBOARD, MEMBER_DASHBOARD, MACHINE_DASHBOARD];
const CLUSTER_VARIABLE = {
  name: 'cluster',
  label: 'Cluster',
  query: 'label_values(rollcall_build_info, cluster)',
};

/** All PromQL queries of the dashboards, with Grafana's `$variables` left unexpanded. */
export const QUERIES = DASHBOARDS.flatMap(({ title, panels }) =>
  panels.flatMap(({ title: panel, targets = [], fieldConfig }) =>
    targets.map(({ expr }) => ({
      title: `${title}: ${panel}`,
      expr,
      noValue: fieldConfig.defaults.noValue,
    })),
  ),
);

/** Returns the path and JSON text of each dashboard file. */
export function renderDashboards() {
  return DASHBOARDS.map((dashboard) => {
    const path = join(OUTPUT_DIR, `${dashboard.uid.replace('rollcall-', '')}.json`);
    return { path, text: `${JSON.stringify(renderDashboard(dashboard), null, 2)}\n` };
  });
}

function renderDashboard({ uid, title, from, variables = [], panels }) {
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
    templating: { list: [datasource(), ...[CLUSTER_VARIABLE, ...variables].map(renderVariable)] },
    panels: layOutPanels(panels),
  };
}

function datasource() {
  return { name: 'datasource', label: 'Prometheus', type: 'datasource', query: 'prometheus' };
}

/**
 * Renders a dashboard template variable. Its "All" value also matches series without the label,
 * such as those of an unnamed cluster.
 */
function renderVariable({ name, label, query }) {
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
  const shouldWrite = process.argv.includes('--write');
  for (const { path, text } of renderDashboards()) {
    if (shouldWrite) writeFileSync(join(root, path), text);
    process.stdout.write(`${path}\n`);
  }
}
