//! Gives an extent whose blocks are gone new ones, with a copy of its bytes. For servers (ADR 70).

use eggs_proto::forward::ContentPiece;
use eggs_proto::redundancy::{ExtentForm, Placement, PlacementRule, Spread};
use eggs_proto::shard::{FoundContent, RelinkExtent};
use eggs_proto::{Extent, ExtentBody, ExtentPlan, InodeId};

use super::store_blocks::store_blocks;
use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Stores the pieces as this extent of a file, with its scheme. The file keeps its version and
    /// times.
    ///
    /// # Errors
    /// `NoSpace`, `Changed` if the extent has changed, [`ClientError::Damaged`] if the pieces do
    /// not fill it. Also the [common errors](crate#errors). A retry is safe.
    pub async fn refill_extent(
        &self,
        file: InodeId,
        extent: &Extent,
        pieces: &[ContentPiece],
    ) -> Result<(), ClientError> {
        let offset = extent.offset;
        let mut content = Vec::new();
        for piece in pieces {
            content.extend(self.read_piece(file, offset, piece).await?);
        }
        let (
            ExtentBody::Blocks {
                class,
                layout,
                blocks,
            },
            true,
        ) = (&extent.body, content.len() as u64 == extent.size)
        else {
            return Err(ClientError::Damaged { file, offset });
        };
        let (map, scheme) = (self.map(), layout.scheme);
        let placement = match Spread::of_blocks(&map, scheme, blocks, &[]) {
            Spread::APART => (*class).into(),
            spread => Placement::Ruled(PlacementRule {
                class: *class,
                spread,
                largest: ExtentForm { scheme, spread },
                is_listed: false,
            }),
        };
        let plan = ExtentPlan {
            scheme,
            placement,
            interim: None,
            stripe_bytes: layout.cell_bytes.saturating_mul(scheme.data.into()),
        };
        let encoded = self.reencode_extent(content.into(), plan).await?;
        let (scratch, placed) = self.create_scratch(file, "restore", &encoded).await?;
        let proofs = store_blocks(&scratch, 0, encoded, placed).await?;
        scratch.certify_extent(proofs).await?;
        let relink = RelinkExtent {
            file,
            offset,
            seen: blocks.iter().map(|block| block.block).collect(),
            content: FoundContent::Copy {
                scratch: scratch.file,
                cookie: scratch.cookie,
            },
        };
        self.shard_change(file.shard(), relink).await?;
        scratch.disarm_abort();
        Ok(())
    }

    /// Returns fewer bytes than the piece has if its extent is too short.
    async fn read_piece(
        &self,
        file: InodeId,
        offset: u64,
        ContentPiece { body, start, size }: &ContentPiece,
    ) -> Result<Vec<u8>, ClientError> {
        let bytes = match body {
            ExtentBody::Hole => return Ok(vec![0; *size as usize]),
            ExtentBody::Inline(bytes) => bytes.clone().into(),
            ExtentBody::Blocks { .. } => {
                let (size, body) = (start.saturating_add(*size), body.clone());
                self.read_verified(file, &Extent::whole(offset, size, body))
                    .await?
            }
        };
        let range = *start as usize..start.saturating_add(*size) as usize;
        Ok(bytes.get(range).unwrap_or_default().to_vec())
    }
}
