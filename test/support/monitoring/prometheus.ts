/**
 * Runs a real Prometheus with the rules in cluster/prometheus, and a real Alertmanager with the
 * routes in cluster/alertmanager. Every receiver is replaced by a webhook of the test. Both
 * processes stop when the test ends.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { parse, stringify } from 'yaml';
import { until } from '../fault-injection/drill.js';
import { freePorts } from '../network/ports.js';

const CLUSTER_DIR = fileURLToPath(new URL('../../../cluster/', import.meta.url));

/** A group of addresses that Prometheus scrapes. */
export interface ScrapeTarget {
  /** The `job` label. Defaults to that of the members. */
  readonly job?: string;
  /** The `cluster` label. */
  readonly cluster?: string;
  readonly addresses: readonly string[];
  /** If set, the targets use TLS, with certificates for `localhost` issued by this CA. */
  readonly caFile?: string;
}

export interface ReceivedAlert {
  readonly alert: string;
  readonly cluster: string | undefined;
  readonly status: 'firing' | 'resolved';
  readonly receiver: string;
  readonly atMs: number;
}

export interface MonitoringIntervals {
  /** The scrape and rule evaluation interval. Defaults to the production value. */
  readonly interval?: string;
  /**
   * Prometheus's alert resend delay and Alertmanager's group interval. Defaults to the production
   * values.
   */
  readonly groupInterval?: string;
  /** Replaces the 15-minute lookback window in the rules. */
  readonly lookback?: string;
}

/**
 * Returns the reason to skip tests if Prometheus or Alertmanager is not installed, or undefined if
 * both are.
 */
export const missingMonitoringTools = (): string | undefined => {
  const tools = ['prometheus', 'prometheus-alertmanager'];
  const missing = tools.filter((tool) => spawnSync(tool, ['--version']).error !== undefined);
  return missing.length === 0 ? undefined : `needs ${missing.join(' and ')}`;
};

export class Monitoring {
  readonly receivedAlerts: ReceivedAlert[] = [];
  readonly url: string;
  readonly #dir = mkdtempSync(join(tmpdir(), 'rollcall-monitoring-'));
  readonly #running: ChildProcess[] = [];

  private constructor(port: number) {
    this.url = `http://127.0.0.1:${port}`;
  }

  static async start(
    targets: readonly ScrapeTarget[],
    intervals: MonitoringIntervals = {},
  ): Promise<Monitoring> {
    const [prometheus, alertmanager] = (await freePorts(2)) as [number, number];
    const monitoring = new Monitoring(prometheus);
    const webhook = await monitoring.#listen();
    onTestFinished(async () => {
      webhook.closeAllConnections();
      webhook.close();
      await monitoring.#close();
    });
    const { port } = webhook.address() as AddressInfo;
    monitoring.#startAlertmanager(alertmanager, port, intervals);
    monitoring.#startPrometheus(prometheus, alertmanager, targets, intervals);
    return monitoring;
  }

  /**
   * Waits for the first matching alert notification that the webhook received at or after
   * `sinceMs`.
   */
  async waitForAlert(
    expected: Pick<ReceivedAlert, 'alert' | 'status'> & { readonly cluster?: string },
    sinceMs: number,
    timeoutMs: number,
  ): Promise<ReceivedAlert> {
    const matches = (received: ReceivedAlert) =>
      received.atMs >= sinceMs &&
      received.alert === expected.alert &&
      received.status === expected.status &&
      (expected.cluster === undefined || received.cluster === expected.cluster);
    return until(
      () => this.receivedAlerts.find(matches),
      `${expected.alert} is ${expected.status}`,
      timeoutMs,
    );
  }

  /**
   * Runs a range query with a one-second step. Returns each series as JSON of its labels and
   * distinct values.
   */
  async queryRange(query: string, fromSeconds: number, toSeconds: number): Promise<string[]> {
    const range = { query, start: String(fromSeconds), end: String(toSeconds), step: '1' };
    const response = await fetch(`${this.url}/api/v1/query_range?${new URLSearchParams(range)}`);
    const body = (await response.json()) as QueryResponse;
    if (body.status !== 'success') throw new Error(`${query}: ${body.error}`);
    return body.data.result.map(({ metric, values }) =>
      JSON.stringify([metric, ...new Set(values.map(([, value]) => value))]),
    );
  }

  async #listen(): Promise<Server> {
    const server = createServer(async (request, response) => {
      const chunks: Buffer[] = [];
      for await (const chunk of request) chunks.push(chunk);
      this.#recordNotification(JSON.parse(Buffer.concat(chunks).toString()));
      response.end();
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    return server;
  }

  #recordNotification({ receiver, alerts }: Notification): void {
    const atMs = performance.now();
    for (const { status, labels } of alerts)
      this.receivedAlerts.push({
        alert: labels.alertname!,
        cluster: labels.cluster,
        status,
        receiver,
        atMs,
      });
  }

  #startPrometheus(
    port: number,
    alertmanager: number,
    targets: readonly ScrapeTarget[],
    intervals: MonitoringIntervals,
  ): void {
    const config = parse(readFileSync(join(CLUSTER_DIR, 'prometheus/prometheus.yaml'), 'utf8'));
    const { interval = config.global.scrape_interval, lookback = '15m' } = intervals;
    config.global = { scrape_interval: interval, evaluation_interval: interval };
    const rules = readFileSync(join(CLUSTER_DIR, 'prometheus/rollcall.rules.yaml'), 'utf8');
    writeFileSync(join(this.#dir, 'rules.yaml'), rules.replaceAll('15m', lookback));
    config.rule_files = ['rules.yaml'];
    config.alerting.alertmanagers[0].static_configs[0].targets = [`127.0.0.1:${alertmanager}`];
    config.scrape_configs = targets.map(({ job = 'rollcall', cluster, addresses, caFile }, i) => ({
      job_name: `job-${i}`,
      relabel_configs: [{ target_label: 'job', replacement: job }],
      static_configs: [{ targets: addresses, labels: cluster === undefined ? {} : { cluster } }],
      ...(caFile && { scheme: 'https', tls_config: { ca_file: caFile, server_name: 'localhost' } }),
    }));
    const file = join(this.#dir, 'prometheus.yaml');
    writeFileSync(file, stringify(config));
    const storage = `--storage.tsdb.path=${join(this.#dir, 'prometheus')}`;
    this.#run(
      'prometheus',
      `--config.file=${file}`,
      storage,
      `--web.listen-address=127.0.0.1:${port}`,
      // Alerts sent before Prometheus has discovered Alertmanager are lost until the next resend.
      `--rules.alert.resend-delay=${intervals.groupInterval ?? '1m'}`,
    );
  }

  #startAlertmanager(port: number, webhook: number, { groupInterval }: MonitoringIntervals): void {
    const config = parse(
      readFileSync(join(CLUSTER_DIR, 'alertmanager/alertmanager.yaml'), 'utf8'),
      {
        merge: true,
      },
    );
    config.global = {};
    config.receivers = config.receivers.map(({ name }: { readonly name: string }) => ({
      name,
      webhook_configs: [{ url: `http://127.0.0.1:${webhook}/` }],
    }));
    if (groupInterval !== undefined) config.route.group_interval = groupInterval;
    const file = join(this.#dir, 'alertmanager.yaml');
    writeFileSync(file, stringify(config));
    mkdirSync(join(this.#dir, 'alertmanager'));
    const storage = `--storage.path=${join(this.#dir, 'alertmanager')}`;
    const standaloneFlags = ['--cluster.listen-address=', `--web.listen-address=127.0.0.1:${port}`];
    this.#run('prometheus-alertmanager', `--config.file=${file}`, storage, ...standaloneFlags);
  }

  #run(program: string, ...args: string[]): void {
    this.#running.push(spawn(program, args, { stdio: 'ignore' }));
  }

  async #close(): Promise<void> {
    const exits = this.#running.map(async (child) => {
      if (child.exitCode !== null || !child.kill('SIGKILL')) return;
      await once(child, 'exit');
    });
    await Promise.all(exits);
    rmSync(this.#dir, { recursive: true, force: true });
  }
}

interface Notification {
  readonly receiver: string;
  readonly alerts: readonly {
    readonly status: 'firing' | 'resolved';
    readonly labels: Readonly<Record<string, string>>;
  }[];
}

interface QueryResponse {
  readonly status: string;
  readonly error?: string;
  readonly data: {
    readonly result: readonly {
      readonly metric: Readonly<Record<string, string>>;
      readonly values: readonly (readonly [number, string])[];
    }[];
  };
}
