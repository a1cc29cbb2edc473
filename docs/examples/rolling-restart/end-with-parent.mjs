/**
 * Preloaded into every child process to make it exit when its parent is gone. The IPC channel is
 * unreferenced so that it does not keep the child alive.
 */
process.once('disconnect', () => process.exit(1));
process.channel?.unref();
