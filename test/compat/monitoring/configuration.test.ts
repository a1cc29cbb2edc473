/**
 * Tests the monitoring configuration: alerts fire for their stated conditions and reach the right
 * receivers, dashboard queries are valid PromQL, and both refer only to metrics that exist. Uses
 * promtool, amtool and the metrics of this build.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, type TestContext, test } from 'vitest';
import { parse } from 'yaml';
import { QUERIES, renderDashboards } from '../../../cluster/grafana/generate.mjs';
import { METRIC_DEFINITIONS as CALLERS } from '../../../src/client/integrations/metrics/instrument.js';
import { createMetrics } from '../../../src/server/member/metrics/metrics.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

interface Rule {
  readonly record?: string;
  readonly alert?: string;
  readonly expr: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
}

const repoPath = (path: string) => fileURLToPath(new URL(`../../../${path}`, import.meta.url));
const read = (path: string) => readFileSync(repoPath(path), 'utf8');
const RULES = 'cluster/prometheus/rollcall.rules.yaml';
const ROUTES = 'cluster/alertmanager/alertmanager.yaml';
const rules: readonly Rule[] = parse(read(RULES)).groups.flatMap(
  ({ rules: groupRules }: { readonly rules: readonly Rule[] }) => groupRules,
);
const alerts = rules.filter(({ alert }) => alert !== undefined);

/**
 * Runs a tool, expects it to succeed and returns its output. Skips the test if the tool is not
 * installed.
 */
function run(context: TestContext, tool: string, ...args: string[]): string {
  const { status, stdout, stderr, error } = spawnSync(tool, args, { encoding: 'utf8' });
  skipIfMissing(context, error && `needs ${tool}`);
  expect(status, stdout + stderr).toBe(0);
  return stdout;
}

test('the promtool rule tests pass and cover every alert', (context) => {
  run(context, 'promtool', 'test', 'rules', repoPath('cluster/prometheus/rollcall.test.yaml'));
  const tests = read('cluster/prometheus/rollcall.test.yaml');
  for (const { alert } of alerts) expect(tests).toContain(`alertname="${alert}"`);
}, 120_000);

test('promtool accepts the Prometheus configuration', (context) => {
  run(context, 'promtool', 'check', 'config', repoPath('cluster/prometheus/prometheus.yaml'));
});

test('Alertmanager accepts its configuration and routes each severity to its own receiver', (context) => {
  run(context, 'amtool', 'check-config', repoPath(ROUTES));
  const receiverOf = (severityLabel: string) =>
    run(
      context,
      'amtool',
      'config',
      'routes',
      'test',
      `--config.file=${repoPath(ROUTES)}`,
      severityLabel,
    ).trim();
  const severities = ['page', 'ticket', 'info', 'watchdog'];
  const receivers = severities.map((severityLabel) => receiverOf(`severity=${severityLabel}`));
  expect(receivers).toEqual(['pager', 'desk', 'board', 'heartbeat']);
});

/**
 * Derives an alert's expected severity from its annotations: `page` if an operator must act now,
 * `ticket` if users are or will soon be affected, and `info` otherwise. The Prometheus rules file
 * states the same rule at its top.
 */
function deriveSeverity({
  hurts_users: hurts = '',
  act_now: act = '',
}: Rule['annotations']): string {
  if (act.startsWith('Yes: ')) return 'page';
  return /^(Yes|Soon): /.test(hurts) ? 'ticket' : 'info';
}

test("each alert's severity matches its hurts_users and act_now annotations", () => {
  const ratedAlerts = alerts.filter(({ labels }) => labels?.severity !== 'watchdog');
  for (const { alert, labels, annotations } of ratedAlerts) {
    expect([alert, deriveSeverity(annotations)]).toEqual([alert, labels?.severity]);
    expect(annotations.act_now).toMatch(/^(Yes|No): /);
  }
});

test('each Prometheus alert has a first_step annotation and links to its own runbook section', () => {
  const sections = read('docs/operations/runbook.md').match(/^## Rollcall\w+$/gm);
  expect(sections).toEqual(alerts.map(({ alert }) => `## ${alert}`));
  for (const { alert, annotations } of alerts) {
    expect(annotations.first_step).toMatch(/\w/);
    expect(annotations.runbook).toBe(`docs/operations/runbook.md#${alert!.toLowerCase()}`);
  }
});

test('the dashboards in cluster/grafana match the output of `node cluster/grafana/generate.mjs --write`', () => {
  for (const { path, text } of renderDashboards()) expect(read(path)).toBe(text);
});

/** Substitutes the dashboard variables in a query, as Grafana would. */
const substituteVariables = (expr: string) =>
  expr.replaceAll('$__rate_interval', '1m').replaceAll(/\$\w+/g, '.*');

test('every dashboard query is valid PromQL', (context) => {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-queries-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const recordingRules = QUERIES.map(({ expr }, i) => ({
    record: `query:${i}`,
    expr: substituteVariables(expr),
  }));
  const file = join(dir, 'queries.json');
  writeFileSync(file, JSON.stringify({ groups: [{ name: 'queries', rules: recordingRules }] }));
  expect(run(context, 'promtool', 'check', 'rules', file)).toContain(
    `${recordingRules.length} rules found`,
  );
});

const METRIC = /\b(rollcall_\w+?)(?:_bucket|_count|_sum)?\b|\b(rollcall:\w+)/g;
const extractMetricNames = (expr: string) =>
  [...expr.replaceAll(/"[^"]*"/g, '').matchAll(METRIC)].map(
    ([, plain, recorded]) => plain ?? recorded!,
  );

test('alert rules and dashboards refer only to metrics that exist', async () => {
  const memberMetrics = (await createMetrics().registry.getMetricsAsJSON()).map(({ name }) => name);
  const clientMetrics = CALLERS.map(({ name }) => `rollcall_client_${name}`);
  const recorded = rules.flatMap(({ record }) => record ?? []);
  const agentMetrics = read('src/agent/problems.ts').match(/rollcall_agent_\w+/g)!;
  const known = new Set([...agentMetrics, ...memberMetrics, ...clientMetrics, ...recorded]);
  const referencedMetrics = [...rules, ...QUERIES].flatMap(({ expr }) => extractMetricNames(expr));
  expect(referencedMetrics.length).toBeGreaterThan(50);
  expect([...new Set(referencedMetrics)].filter((name) => !known.has(name))).toEqual([]);
});

test('the CloudWatch collector configuration keeps every metric that the alerts need', () => {
  const { receivers } = parse(read('cluster/opentelemetry/cloudwatch.yaml'));
  const [{ metric_relabel_configs: relabeling }] = receivers.prometheus.config.scrape_configs;
  const keepPattern = new RegExp(`^(?:${relabeling[0].regex})$`);
  const needed = rules
    .flatMap(({ expr }) => extractMetricNames(expr))
    .filter((name) => !name.includes(':'));
  expect([...new Set(needed)].filter((name) => !keepPattern.test(name))).toEqual([]);
});

test('the OpenTelemetry collector configuration reads only log fields that members write', () => {
  const logger = new URL('../../../dist/cli/member/logger.js', import.meta.url);
  const program = `
    import { createLogger } from '${logger}';
    createLogger({ name: 'r1', logLevel: 'info' }).warn({ event: 'listener.insecure' }, 'text');
  `;
  const { stderr } = spawnSync(process.execPath, ['--input-type=module', '--eval', program]);
  const loggedFields = Object.keys(JSON.parse(String(stderr)));
  const config = read('cluster/opentelemetry/errors.yaml');
  const expectedFields = [...config.matchAll(/attributes\.(\w+)/g)].map(([, name]) => name);
  expect(expectedFields).toContain('level');
  expect(loggedFields).toEqual(expect.arrayContaining(expectedFields));
});
