/** Sets up what the migration guide starts from: a Consul with mutual TLS and ACLs, and its users. */
import { randomUUID } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import type { Site } from '../../support/docs/site.js';

export const HOSTS = ['host1', 'host2', 'host3'];
export const ADDRESSES = {
  host1: '10.0.0.1',
  host2: '10.0.0.2',
  host3: '10.0.0.3',
  server: '10.0.0.9',
};
const WORKLOAD = fileURLToPath(
  new URL('../../support/programs/consul-workload.mjs', import.meta.url),
);
const TOKENS = { management: randomUUID(), dns: randomUUID(), programs: randomUUID() };
const RULES = {
  dns: 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }',
  programs:
    'node_prefix "" { policy = "read" } service_prefix "" { policy = "write" } key_prefix "config/" { policy = "read" }',
};

/** Returns the command that sets the variables of an operator's shell. */
export function exportConsulVariables(address = '127.0.0.1'): string {
  return `export CONSUL_HTTP_ADDR=https://${address}:8501 CONSUL_HTTP_TOKEN=${TOKENS.management} \
    CONSUL_CACERT=~/consul/consul-agent-ca.pem CONSUL_CLIENT_CERT=~/consul/dc1-cli-consul-0.pem \
    CONSUL_CLIENT_KEY=~/consul/dc1-cli-consul-0-key.pem`;
}

/** Consul's unit restarts it, as usual, because it sometimes fails to start on a busy machine. */
function startUnit(name: string, command: string): string {
  return `cat > /etc/systemd/system/${name}.service <<END
[Service]
Environment=CONSUL_HTTP_ADDR=127.0.0.1:8500 CONSUL_HTTP_TOKEN=${TOKENS.programs}
ExecStart=${command}
Restart=${name === 'consul' ? 'on-failure' : 'no'}
[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload; systemctl start ${name}`;
}

function startAgent(address: string): string {
  const server = address === ADDRESSES.server;
  const certificate = `/root/consul/dc1-${server ? 'server' : 'client'}-consul-0`;
  const tokens = { agent: TOKENS.management, default: TOKENS.dns };
  const config = {
    ...(server
      ? { server, bootstrap: true, addresses: { https: '0.0.0.0' } }
      : { retry_join: [ADDRESSES.server], retry_interval: '1s' }),
    bind_addr: address,
    data_dir: '/var/lib/consul',
    disable_update_check: true,
    ports: { https: 8501 },
    ca_file: '/root/consul/consul-agent-ca.pem',
    cert_file: `${certificate}.pem`,
    key_file: `${certificate}-key.pem`,
    verify_incoming: true,
    verify_outgoing: true,
    verify_server_hostname: true,
    acl: { enabled: true, default_policy: 'deny', tokens },
    performance: { raft_multiplier: 1 },
  };
  const check = { http: 'http://localhost:8000/', interval: '1s', timeout: '10s' };
  const service = { name: 'web', port: 8000, token: TOKENS.programs, check };
  return `mv consul/consul /usr/local/bin/; mkdir /etc/consul.d
    echo '${JSON.stringify(config)}' > /etc/consul.d/agent.json
    echo 'acl { tokens { master = "${TOKENS.management}" } }' > /etc/consul.d/bootstrap.hcl
    echo '${JSON.stringify(server ? {} : { service })}' > /etc/consul.d/web.json
    ${startUnit('consul', 'consul agent -config-dir /etc/consul.d')}`;
}

export async function startConsulSite(site: Site, consul: string): Promise<void> {
  await site.run(
    'workstation',
    `${exportConsulVariables(ADDRESSES.server)}
    mkdir ~/consul; cp ${consul} ~/bin/; cp ${consul} ${WORKLOAD} ${process.execPath} ~/consul/
    (cd ~/consul; consul tls ca create
    for kind in server client cli; do consul tls cert create -$kind -additional-ipaddress ${ADDRESSES.server}; done)
    for address in ${Object.values(ADDRESSES).join(' ')}; do scp -r ~/consul root@$address:; done`,
  );
  await site.run('server', startAgent(ADDRESSES.server));
  await site.untilOutput('workstation', 'consul acl policy list', 'global-management');
  for (const name of ['dns', 'programs'] as const)
    await site.run(
      'workstation',
      `consul acl policy create -name ${name} -rules '${RULES[name]}'
      consul acl token create -description ${name} -policy-name ${name} -secret ${TOKENS[name]}`,
    );
  await site.run(
    'workstation',
    `consul kv put config/worker/greeting hello; consul kv put folder/
    consul kv put -flags 18446744073709551615 -base64 'binary/ü 100%' AP+A`,
  );
  const start = (host: string, name: string) =>
    site.run(host, startUnit(name, `/root/consul/node /root/consul/consul-workload.mjs ${name}`));
  for (const [host, address] of Object.entries(ADDRESSES).slice(0, HOSTS.length)) {
    await site.run(host, startAgent(address));
    await site.untilOutput(host, 'consul catalog nodes', host);
    await start(host, 'web');
    // The last host to move then depends on Consul listing the instances of the moved hosts.
    if (host !== 'host3') await start(host, 'orders');
  }
  const countPassing = `curl -s localhost:8500/v1/health/state/passing | jq 'map(select(.ServiceID != "")) | length'`;
  await site.untilOutput('server', countPassing, '5');
  for (const host of HOSTS) await start(host, 'worker');
}
