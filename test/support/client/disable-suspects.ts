import { connect } from './connect.js';

/** Turns off a service's suspects, so that a timeout takes out even its last instance. */
export async function disableSuspects(address: string, service: string): Promise<void> {
  await using client = connect(address, { learnMembers: false });
  await client.admin.setService(service, { fields: { suspectTimeoutMs: '0' } });
}
