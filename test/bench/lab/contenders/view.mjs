/**
 * Opens a discovery view of the lab's service, and reports its state changes and instance
 * ejections.
 */
import { connect } from '../../../../dist/client/index.js';

export async function openView({ endpoints, cacheDir, balancing, living }, terms) {
  const { balancer, told } = terms;
  const roll = connect(endpoints, { cacheDir });
  const discovery = roll.discover('lab', { balancer, balancing });
  let state;
  discovery.subscribe((set) => {
    if (set.state !== state) told.note(`state ${set.state}`);
    state = set.state;
  });
  discovery.watchHealth(({ type, id, reason }) => told.note(`${type} ${id ?? ''}: ${reason}`));
  await discovery.ready({ min: living });
  return discovery;
}
