/** The names of built images on an engine, whose tags all stacks and commands share. */
import { imageName } from '../model/images/reference.ts';
import { postToEngine } from './engine-post.ts';

/** The name of a build's result. The name in the compose file could replace another build's, or be replaced by it. */
export function privateTag(id: string): string {
  return `swarmd-build:${id}`;
}

export function tagImage(
  engineHost: string,
  image: string,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const [, repo = '', tag = ''] = /^(.*):(.*)$/.exec(imageName(name)) ?? [];
  const path = `/images/${image}/tag?${new URLSearchParams({ repo, tag }).toString()}`;
  return postToEngine({ engineHost, path, signal }, () => {});
}

/** Keeps the image's parents, which are the classic builder's cache. */
export function untagImage(engineHost: string, image: string, signal: AbortSignal): Promise<void> {
  return postToEngine({ engineHost, method: 'DELETE', path: `/images/${image}?noprune=1`, signal }, () => {});
}
