/**
 * Tests `rollcall/nestjs` from the packed package, in a compiled TypeScript application: when its
 * servers register, and that they finish their calls before any provider is destroyed.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { Client, credentials } from '@grpc/grpc-js';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { until } from '../../support/fault-injection/drill.js';
import { recordLifecycle, useServerFixture } from '../../support/integrations/servers/setup.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { install } from '../../support/system/install.js';
import { pack } from '../../support/system/npm-pack.js';

const VERSIONS = [
  {
    major: 11,
    type: 'commonjs',
    packages:
      'core@11.2.14 common@11.2.14 microservices@11.2.12 platform-express@11.2.14 platform-fastify@11.2.8',
  },
  {
    major: 12,
    type: 'module',
    packages:
      'core@12.7.0 common@12.7.2 microservices@12.6.3 platform-express@12.6.3 platform-fastify@12.6.3',
  },
];
const TOOLS = ['typescript@5.9.3', '@types/node@26.6.13', 'reflect-metadata@0.2.2', 'rxjs@7.8.2'];
const INSTALL_MS = 600_000;
const PROTO =
  'syntax = "proto3"; package test; message Empty {} service Work { rpc Run(Empty) returns (Empty); }';

/** Calls stay active until the line `release` arrives on stdin. The line `close` closes the app. */
const PROGRAM = `
import { createInterface } from 'node:readline';
import { Controller, Global, Module, Post, Sse } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { GrpcMethod, type GrpcOptions, Transport } from '@nestjs/microservices';
import { ExpressAdapter } from '@nestjs/platform-express';
import { FastifyAdapter } from '@nestjs/platform-fastify';
import type { Client, Discovery } from 'rollcall';
import { InjectDiscovery, InjectRollcall, RollcallModule } from 'rollcall/nestjs';
import { BehaviorSubject } from 'rxjs';

const [kind, trigger, service, port] = process.argv.slice(2);
const input = createInterface(process.stdin);
const waitFor = (word: string) => new Promise((resolve) => input.on('line', (line) => line === word && resolve(0)));
const released = waitFor('release').then(() => process.stdin.destroy());
const logDestroy = (name: string) => ({ provide: name, useValue: { onModuleDestroy: () => console.log('destroyed', name) } });

@Controller()
class Work {
  constructor(@InjectRollcall() private client: Client, @InjectDiscovery('orders') private orders: Discovery) {}
  @Post() post() { return this.run(); }
  @GrpcMethod() async run() {
    console.log('called');
    await released;
    console.log('responded');
    return {};
  }
  async count() {
    const lists = await Promise.all(['http', 'grpc'].map((name) => this.client.instances(service + name)));
    return lists.flatMap(({ instances }) => instances).length;
  }
  async onApplicationBootstrap() { console.log('starting', this.orders.service, await this.count()); }
  async onModuleDestroy() { console.log('destroyed controller', await this.count()); }
}

const upgraded: { end(text: string): unknown }[] = [];

@Controller()
class Streams {
  private subject = new BehaviorSubject({ data: 'first' });
  @Sse('events') events() { return this.subject; }
  onModuleDestroy() {
    this.subject.next({ data: 'last' });
    this.subject.complete();
    for (const socket of upgraded) socket.end('last');
  }
}

@Global() @Module({ providers: [logDestroy('global')] })
class GlobalModule {}

@Module({ providers: [{ provide: 'port', useValue: Number(port) }, logDestroy('config')], exports: ['port'] })
class ConfigModule {}

const http = kind === 'grpc' ? undefined : { service: service + 'http', id: 'one', signals: trigger !== 'hooks-only' };
const useFactory = async (port: number) => ({ http, grpc: { service: service + 'grpc', id: 'one', port } });
const rollcall = kind === 'grpc' || kind === 'hybrid'
  ? RollcallModule.forRootAsync({ imports: [ConfigModule], inject: ['port'], useFactory })
  : RollcallModule.forRoot({ http });

@Module({
  imports: [GlobalModule, rollcall, ConfigModule, RollcallModule.forFeature(['orders'])],
  controllers: [Work, Streams],
  providers: [logDestroy('root')],
})
class AppModule {}

async function start() {
  const grpc: GrpcOptions = { transport: Transport.GRPC, options: { package: 'test', protoPath: 'work.proto', url: '127.0.0.1:' + port } };
  const options = { logger: false, abortOnError: false, return503OnClosing: true } as const;
  if (kind === 'grpc') {
    const app = await NestFactory.createMicroservice(AppModule, { ...grpc, ...options });
    await app.listen();
    return app;
  }
  const app = await NestFactory.create(AppModule, kind === 'fastify' ? new FastifyAdapter() : new ExpressAdapter(), options);
  app.getHttpServer().on('upgrade', (_: unknown, socket: NodeJS.ReadWriteStream) => {
    upgraded.push(socket.resume());
    socket.write('HTTP/1.1 101 OK\\r\\nConnection: Upgrade\\r\\nUpgrade: x\\r\\n\\r\\n');
  });
  if (kind === 'hybrid') app.connectMicroservice(grpc);
  await app.startAllMicroservices();
  await app.listen(0, '127.0.0.1');
  return app;
}

start().then((app) => {
  if (trigger.startsWith('hooks')) app.enableShutdownHooks();
  void waitFor('close').then(() => app.close());
  console.log('listening');
}, (error) => {
  console.log(error.code ?? error);
  process.exit(1);
});
`;

const PROTOCOLS = {
  express: ['http'],
  fastify: ['http'],
  hybrid: ['http', 'grpc'],
  grpc: ['grpc'],
};
const KINDS = ['express', 'fastify', 'hybrid', 'grpc'] as const;
const CASES = [
  ...KINDS.flatMap((kind) => [[kind, 'hooks'] as const, [kind, 'close'] as const]),
  ['express', 'hooks-only'] as const,
  ['hybrid', 'signal'] as const,
];
const DESTROYED = ['config', 'controller 0', 'global', 'root'].map((name) => `destroyed ${name}`);

const stage = useServerFixture();

/** Resolves with `ok`, or with the reason why the call failed. */
function call(url: string): Promise<string> {
  if (url.startsWith('http'))
    return fetch(url, { method: 'POST' }).then(
      (response) => (response.ok ? 'ok' : response.text()),
      String,
    );
  const client = new Client(new URL(url).host, credentials.createInsecure());
  onTestFinished(() => client.close());
  return new Promise((resolve) => {
    client.makeUnaryRequest(
      '/test.Work/Run',
      () => Buffer.alloc(0),
      String,
      {},
      (error) => resolve(error?.message ?? 'ok'),
    );
  });
}

async function startApp(cwd: string, ...args: string[]) {
  const [port] = await freePorts(1);
  const env = { ...process.env, ROLLCALL_ENDPOINTS: stage.cluster.endpoints.join() };
  const child = spawn(process.execPath, ['main.js', ...args, String(port)], {
    cwd,
    env,
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const lines: string[] = [];
  createInterface(child.stdout).on('line', (line) => lines.push(line));
  const exited = once(child, 'close');
  await until(() => lines.length >= 2, 'the application has started');
  return { child, lines, exited };
}

async function compile(cwd: string): Promise<void> {
  writeFileSync(join(cwd, 'main.ts'), PROGRAM);
  writeFileSync(join(cwd, 'work.proto'), PROTO);
  const args =
    'main.ts --strict --skipLibCheck --module nodenext --target es2022 --experimentalDecorators --emitDecoratorMetadata';
  await promisify(execFile)('node_modules/.bin/tsc', args.split(' '), { cwd });
}

describe.each(VERSIONS)('NestJS $major', ({ major, type, packages }) => {
  let project: string;
  let skipReason: string | undefined;

  beforeAll(async () => {
    project = mkdtempSync(join(tmpdir(), 'rollcall-nestjs-'));
    writeFileSync(join(project, 'package.json'), JSON.stringify({ private: true, type }));
    const { filename } = await pack(project);
    const nest = packages.split(' ').map((name) => `@nestjs/${name}`);
    skipReason = await install(project, [join(project, filename), ...nest, ...TOOLS]);
    if (skipReason === undefined) await compile(project);
  }, INSTALL_MS);
  afterAll(() => rmSync(project, { recursive: true, force: true }), INSTALL_MS);
  beforeEach((context) => skipIfMissing(context, skipReason));

  test.each(CASES)(
    '%s, stopped by %s, finishes its calls before any provider is destroyed',
    async (kind, trigger) => {
      const prefix = `${kind}-${trigger}-${major}-`;
      const services = PROTOCOLS[kind].map((protocol) => prefix + protocol);
      const { child, lines, exited } = await startApp(project, kind, trigger, prefix);
      expect(lines.splice(0)).toEqual(['starting orders 0', 'listening']);
      const urls = await Promise.all(services.map(async (name) => (await stage.find(name))!.url));
      const recorders = await Promise.all(
        services.map((name) => recordLifecycle(stage.client, name)),
      );
      const calls = urls.map(call);
      await until(() => lines.length === calls.length, 'the calls are active');

      if (trigger === 'close') child.stdin.write('close\n');
      else child.kill('SIGTERM');
      // These callers have not learned of the drain yet.
      calls.push(...urls.map(call));
      for (const getEvents of recorders) expect(await getEvents()).toEqual(['DRAINING', 'closed']);
      expect(lines.splice(0)).toEqual(calls.map(() => 'called'));

      child.stdin.write('release\n');
      expect(await Promise.all(calls)).toEqual(calls.map(() => 'ok'));
      expect(await exited).toEqual(trigger.startsWith('hooks') ? [null, 'SIGTERM'] : [0, null]);
      expect(lines.splice(0, calls.length)).toEqual(calls.map(() => 'responded'));
      expect(lines.sort()).toEqual(trigger === 'signal' ? [] : DESTROYED);
    },
  );

  test.each(['express', 'fastify'])(
    '%s runs its hooks after its requests, while its streams are still open',
    async (kind) => {
      const prefix = `${kind}-streams-${major}-`;
      const { child, lines, exited } = await startApp(project, kind, 'hooks', prefix);
      const { url } = (await stage.find(`${prefix}http`))!;
      const getEvents = await recordLifecycle(stage.client, `${prefix}http`);
      const events = await fetch(new URL('/events', url));
      const headers = { connection: 'upgrade', upgrade: 'x' };
      const [, socket] = await once(get(url, { headers }), 'upgrade');
      const results = Promise.all([call(url), events.text().catch(String), text(socket)]);
      await until(() => lines.includes('called'), 'the call is active');
      child.kill('SIGTERM');
      await getEvents();
      expect(lines.at(-1)).toBe('called');
      child.stdin.write('release\n');
      expect(await results).toEqual(['ok', expect.stringContaining('data: last'), 'last']);
      expect(await exited).toEqual([null, 'SIGTERM']);
    },
  );

  test.each(KINDS)('%s fails to listen if its registration is rejected', async (kind) => {
    const prefix = `${kind}-taken-${major}-`;
    await stage.client.register(prefix + PROTOCOLS[kind].at(-1), 1, { id: 'one', signals: false });
    const { lines } = await startApp(project, kind, 'close', prefix);
    expect(lines.at(-1)).toBe('ID_IN_USE');
  });
});
