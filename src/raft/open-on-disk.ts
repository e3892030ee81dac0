/** Opens a Raft member with its driver in this thread and its log on disk. */
import { LevelStorage } from './storage/level-storage.ts';
import { RaftNode } from './node.ts';
import type { RaftNodeDependencies, RaftNodeOptions } from './types.ts';

/** Opens the log in `directory` and starts the member. On failure, nothing is left open. */
export async function openOnDisk(
  directory: string,
  options: Omit<RaftNodeOptions, 'storage'>,
  dependencies: RaftNodeDependencies,
): Promise<RaftNode> {
  const storage = await LevelStorage.open(directory);
  try {
    return await RaftNode.open({ ...options, storage }, dependencies);
  } catch (error) {
    await storage.close();
    throw error;
  }
}
