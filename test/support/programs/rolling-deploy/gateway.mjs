/** The Node.js service of the rolling deploy. rolling-deploy.test.ts describes what it does. */
import { setTimeout as sleep } from 'node:timers/promises';
import express from 'express';
import { connect } from 'rollcall';
import { createFetch } from 'rollcall/http';

const client = connect();
const services = {
  orders: createFetch(client.discover('orders')),
  stock: createFetch(client.discover('stock')),
};

const app = express();
app.all('/', express.text({ type: () => true }), async ({ method, query, body }, response) => {
  const { id, caller, route } = query;
  console.log(method, id, caller);
  await sleep(40);
  const [next, ...rest] = route.split('-');
  if (next === '') return response.send(`gateway ${body ?? id}`);
  const path = `/?id=${id}&caller=gateway&route=${rest.join('-')}`;
  const result = await services[next](path, { method, body });
  response.status(result.status).send(`gateway ${await result.text()}`);
});
await client.register('gateway', app.listen(process.env.PORT, '127.0.0.1'));
