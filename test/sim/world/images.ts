/** A simulated node's store of cluster images. It holds digests, and no bytes travel. */
import { createHash } from 'node:crypto';
import { SwarmdError } from '../../../src/base/errors.ts';
import type { BuildOrder } from '../../../src/model/images/builds.ts';
import {
  BUILD_METHOD,
  type ImageLocation,
  type ImageRegistration,
  LOCATE_METHOD,
  OFFER_METHOD,
  REPORT_METHOD,
  SYNC_METHOD,
} from '../../../src/model/images/messages.ts';
import type { RpcHandlers } from '../../../src/rpc/types.ts';
import type { Engine } from './runtime.ts';

export class ImageStore {
  readonly digests = new Set<string>();

  #add(name: string, content: string): ImageRegistration {
    const digest = `sha256:${createHash('sha256').update(content).digest('hex')}`;
    this.digests.add(digest);
    return { digest, name, platform: { os: 'linux', architecture: 'amd64' }, sizeBytes: 1 };
  }

  streams(engine: Engine): RpcHandlers['streams'] {
    return {
      [BUILD_METHOD]: async (params, stream) => {
        if (engine.fake.outage) throw new SwarmdError('UNAVAILABLE', 'the engine is down');
        const { image, recipe } = params as BuildOrder;
        await stream.write({ built: this.#add(image, JSON.stringify(recipe)) });
      },
    };
  }

  calls(engine: Engine): RpcHandlers['calls'] {
    return {
      [OFFER_METHOD]: (params): Promise<ImageRegistration> => {
        if (engine.fake.outage) return Promise.reject(new SwarmdError('UNAVAILABLE', 'the engine is down'));
        const { image: name } = params as { image: string };
        return Promise.resolve(this.#add(name, name));
      },
      [SYNC_METHOD]: async (request, { connection, signal }) => {
        const ask = (method: string, params: object): Promise<unknown> =>
          connection.call(method, { params }, { signal, timeoutMs: 10_000 });
        const { digest } = request as { digest: string | null };
        if (digest !== null && !this.digests.has(digest)) {
          const { sources } = (await ask(LOCATE_METHOD, { digest })) as ImageLocation;
          if (sources.length === 0) throw new SwarmdError('UNAVAILABLE', 'no holder is up');
          this.digests.add(digest);
        }
        const released = await ask(REPORT_METHOD, { whole: [...this.digests], partial: [] });
        for (const one of released as string[]) this.digests.delete(one);
        return null;
      },
    };
  }
}
