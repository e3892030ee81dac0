/** A member of the consensus group with its driver in this thread and its log on the disk. */
import { LevelStorage } from './storage/level-storage.ts';
import { RaftNode } from './node.ts';
import type { RaftNodeDependencies, RaftNodeOptions } from './types.ts';

/** Opens the log in `folder` and the member on it; rejects as either does, with nothing left open. */
export async function openOnDisk(
  folder: string,
  options: Omit<RaftNodeOptions, 'storage'>,
  dependencies: RaftNodeDependencies,
): Promise<RaftNode> {
  const storage = await LevelStorage.open(folder);
  try {
    return await RaftNode.open({ ...options, storage }, dependencies);
  } catch (error) {
    await storage.close();
    throw error;
  }
}
