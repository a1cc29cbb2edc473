/**
 * Starts HAProxy, nginx and Caddy configured as in docs/guides/dns.md, but with the test's ports.
 * Each proxy stops when the test ends.
 */
import { spawn, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';

export interface ProxyOptions {
  readonly dir: string;
  readonly port: number;
  /** The DNS ports of the members. */
  readonly dnsPorts: readonly number[];
  /** The port that all backend servers listen on. */
  readonly serverPort: number;
  /** The service that HAProxy or nginx calls. Default: `web`. */
  readonly service?: string;
  /** A command that runs the proxy, for example in a network namespace. */
  readonly prefix?: readonly string[];
}

export interface DnsProxy {
  readonly name: string;
  readonly port: number;
}

export function describeMissingProxies(
  tools = ['haproxy', 'nginx', 'caddy', 'dig'],
): string | undefined {
  const missing = tools.filter(
    (tool) => spawnSync(tool, ['-v'], { env: envWithSbin }).error !== undefined,
  );
  return missing.length === 0 ? undefined : `not installed: ${missing.join(', ')}`;
}

/** The environment with /usr/sbin added to PATH, where Debian installs HAProxy and nginx. */
const envWithSbin = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin` };

export function startHaproxy({
  dir,
  port,
  dnsPorts,
  prefix,
  service = 'web',
}: ProxyOptions): DnsProxy {
  const file = join(dir, 'haproxy.cfg');
  const members = dnsPorts.map((dns, i) => `  nameserver r${i + 1} 127.0.0.1:${dns}`).join('\n');
  writeFileSync(
    file,
    `defaults
  mode http
  timeout connect 1s
  timeout client 10s
  timeout server 10s
resolvers rollcall
${members}
  accepted_payload_size 8192
  timeout resolve 1s
  timeout retry   1s
  hold nx       2s
  hold obsolete 2s
  hold other    1h
  hold refused  1h
  hold timeout  1h
frontend in
  bind 127.0.0.1:${port}
  default_backend web
backend web
  balance roundrobin
  option redispatch 1
  retries 3
  retry-on conn-failure empty-response
  server-template web 20 _${service}._tcp.rollcall.internal resolvers rollcall init-addr none check inter 1s fall 2 rise 1
`,
  );
  return spawnProxy('haproxy', ['-db', '-f', file], port, prefix);
}

export function startNginx({
  dir,
  port,
  dnsPorts,
  serverPort,
  prefix,
  service = 'web',
}: ProxyOptions): DnsProxy {
  const file = join(dir, 'nginx.conf');
  const tempPathDirectives = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
    .map((name) => `  ${name}_temp_path ${join(dir, name)};`)
    .join('\n');
  writeFileSync(
    file,
    `daemon off;
pid ${join(dir, 'nginx.pid')};
error_log ${join(dir, 'nginx.log')};
events {}
http {
  access_log off;
${tempPathDirectives}
  server {
    listen 127.0.0.1:${port};
    location / {
      resolver 127.0.0.1:${dnsPorts[0]} ipv6=off;
      set $web ${service}.rollcall.internal;
      proxy_pass http://$web:${serverPort};
      proxy_connect_timeout 1s;
      proxy_next_upstream error timeout;
      proxy_next_upstream_tries 3;
    }
  }
}
`,
  );
  return spawnProxy('nginx', ['-p', dir, '-c', file], port, prefix);
}

export function startCaddy({ dir, port, dnsPorts, prefix }: ProxyOptions): DnsProxy {
  const file = join(dir, 'Caddyfile');
  const members = dnsPorts.map((dns) => `udp/127.0.0.1:${dns}`).join(' ');
  writeFileSync(
    file,
    `{
  admin off
}
http://127.0.0.1:${port} {
  reverse_proxy {
    dynamic srv _web._tcp.rollcall.internal {
      refresh 1s
      resolvers ${members}
      dial_timeout 1s
    }
    transport http {
      resolvers ${members}
      dial_timeout 1s
    }
    lb_policy round_robin
    lb_try_duration 3s
    lb_try_interval 50ms
  }
}
`,
  );
  // Caddy saves its config and instance ID, so point it at the test's directory.
  const env = { XDG_CONFIG_HOME: dir, XDG_DATA_HOME: dir };
  return spawnProxy(
    'caddy',
    ['run', '--adapter', 'caddyfile', '--config', file],
    port,
    prefix,
    env,
  );
}

function spawnProxy(
  name: string,
  args: readonly string[],
  port: number,
  prefix: readonly string[] = [],
  env = {},
): DnsProxy {
  const [file, ...rest] = [...prefix, name, ...args];
  const child = spawn(file!, rest, { env: { ...envWithSbin, ...env }, stdio: 'ignore' });
  onTestFinished(async () => {
    if (child.exitCode !== null) return;
    const exited = new Promise((resolve) => child.once('exit', resolve));
    child.kill('SIGTERM');
    await exited;
  });
  return { name, port };
}
