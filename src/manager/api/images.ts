/** The API methods of cluster images. */
import { shownImage, shownImages } from '../access/shown.ts';
import { inScope } from '../access/visibility.ts';
import { lookUpForCaller } from '../controllers/follow/stack-images.ts';
import { inspectImage, listImages } from '../controllers/images/records.ts';
import { shareImage } from '../controllers/images/share.ts';
import { untagImage } from '../controllers/images/untag.ts';
import { buildUploaded, feedUpload } from '../controllers/images/uploads.ts';
import type { Handlers } from './handler.ts';

export const imageHandlers = {
  'image.list': {
    run: ({ view }) => listImages(view),
    visibility: { result: (scope, images, { include = [] }) => shownImages(scope, images, include) },
  },
  'image.inspect': {
    run: ({ view }, { ref }) => inspectImage(view, ref),
    visibility: {
      result(scope, image, { ref }) {
        const shown = shownImage(scope, image);
        if (shown === null) throw scope.denial('image', ref);
        return shown;
      },
    },
  },
  'image.lookup': { run: lookUpForCaller, visibility: 'public' },
  'image.share': { run: shareImage, visibility: 'closed' },
  'image.build': { run: buildUploaded, visibility: { params: inScope } },
  'image.feed': { run: feedUpload, visibility: { params: inScope } },
  'image.untag': { run: untagImage, visibility: 'closed' },
} satisfies Handlers;
