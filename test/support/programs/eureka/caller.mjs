/**
 * Test caller that uses the npm package `eureka-js-client`. Run `node caller.mjs URLS PORT` in a
 * directory where that package is installed.
 */
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';

const { Eureka } = createRequire(`${process.cwd()}/`)('eureka-js-client');
const [urls, port] = process.argv.slice(2);
const CALL_INTERVAL_MS = 50;

const client = new Eureka({
  instance: {
    app: 'npm',
    instanceId: `npm:${port}`,
    vipAddress: 'npm',
    hostName: '127.0.0.1',
    ipAddr: '127.0.0.1',
    port: { $: Number(port), '@enabled': true },
    dataCenterInfo: { '@class': 'com.netflix.appinfo.MyDataCenterInfo', name: 'MyOwn' },
  },
  eureka: {
    registryFetchInterval: 1_000,
    heartbeatInterval: 1_000,
    serviceUrls: { default: urls.split(',').map((url) => `${url}/apps/`) },
  },
});
client.logger.level('error');
client.start();

function call(host) {
  fetch(`http://${host}/`)
    .then((response) => response.text())
    .then(
      () => console.log('called'),
      (error) => console.log(`failed ${host} ${error.cause ?? error}`),
    );
}

let isInputClosed = false;
process.stdin.on('end', () => {
  isInputClosed = true;
});
process.stdin.resume();

let previousHosts = '';
while (!isInputClosed) {
  const hosts = client.getInstancesByAppId('WEB').map(({ ipAddr, port }) => `${ipAddr}:${port.$}`);
  const currentHosts = hosts.sort().join(' ');
  if (currentHosts !== previousHosts) console.log(`sees ${currentHosts}`);
  previousHosts = currentHosts;
  const host = hosts[Math.floor(Math.random() * hosts.length)];
  if (host !== undefined) call(host);
  await sleep(CALL_INTERVAL_MS);
}
client.stop(() => process.exit());
