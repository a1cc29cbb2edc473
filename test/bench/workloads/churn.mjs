/**
 * Churn workload: instances register and deregister continuously while a client watches their
 * service.
 */
import { fileURLToPath } from 'node:url';
import { connect } from '../../../dist/client/index.js';
import { startGenerator } from '../generators/generator.mjs';

const CHURNERS = fileURLToPath(new URL('../generators/churners.mjs', import.meta.url));
const CLIENTS = 100;

export const churn = {
  name: 'churn',
  systems: ['rollcall'],
  cases: () => [
    { label: `${CLIENTS} clients register and deregister`, unit: '/s', better: 'higher', run },
  ],
};

async function run({ system, settings, metered }) {
  const generator = startGenerator(CHURNERS);
  const caller = connect(system.endpoints);
  const view = caller.discover('bench-churn');
  try {
    await generator.request({ step: 'open', endpoints: system.endpoints, count: CLIENTS });
    await generator.request({ seconds: settings.warmUpSeconds });
    return await metered(async () => {
      const result = await generator.request({ seconds: settings.seconds });
      const { perSecond: value, generatorCpu, ...details } = result;
      return { value, generatorCpu, details };
    });
  } finally {
    await view.close();
    await caller.close();
    await generator.end();
  }
}
