//! Tables of DataFusion, Delta Lake and Lance. Two writers, each with a client of its own, append
//! at the same time. A third client must find every row once. `scripts/with-cluster.sh` has the
//! cluster.

use std::ops::Range;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use eggs_client::{Client, ClientConfig, Credentials, HostAddress, PeerRole};
use eggs_object_store::{EggsStore, ObjectTree};
use futures::TryStreamExt as _;
use url::Url;

const APPENDS: i64 = 8;
const ROWS: i64 = 20_000;

async fn connect() -> Result<Arc<EggsStore>> {
    let secret = std::env::var("EGGS_SECRET_FILE").context("run `make test STAGES=tables-test`")?;
    let credentials = Credentials::from_file(secret.as_ref(), PeerRole::Client)?;
    let registry = HostAddress::parse_list(&std::env::var("EGGS_REGISTRY")?)?;
    let client = Client::connect(ClientConfig::new(registry, credentials, "tables")).await?;
    Ok(Arc::new(EggsStore::new(
        ObjectTree::open(client, "/").await?,
    )))
}

async fn two_writers(append: impl AsyncFn(Arc<EggsStore>, Range<i64>) -> Result<()>) -> Result<()> {
    let stores = [connect().await?, connect().await?];
    for round in 0..APPENDS {
        let first = 2 * round * ROWS;
        tokio::try_join!(
            append(stores[0].clone(), first..first + ROWS),
            append(stores[1].clone(), first + ROWS..first + 2 * ROWS),
        )?;
    }
    Ok(())
}

/// The libraries use different versions of Arrow.
macro_rules! arrow_helpers {
    (batch) => {
        fn batch(rows: Range<i64>) -> Result<arrow::array::RecordBatch> {
            let column = Arc::new(arrow::array::Int64Array::from_iter_values(rows));
            Ok(arrow::array::RecordBatch::try_from_iter([(
                "n",
                column as _,
            )])?)
        }
    };
    (has_every_row_once) => {
        fn has_every_row_once(batches: &[arrow::array::RecordBatch]) {
            use arrow::{array::AsArray as _, datatypes::Int64Type};
            let columns = batches
                .iter()
                .map(|batch| batch["n"].as_primitive::<Int64Type>());
            let mut rows: Vec<i64> = columns
                .flat_map(|column| column.values().to_vec())
                .collect();
            rows.sort_unstable();
            assert!(
                rows.iter().copied().eq(0..2 * APPENDS * ROWS),
                "{} rows",
                rows.len()
            );
        }
    };
}

#[tokio::test(flavor = "multi_thread")]
async fn datafusion_works_on_the_store() -> Result<()> {
    use datafusion::{arrow, prelude::SessionContext};
    arrow_helpers!(has_every_row_once);
    let run = async |store: Arc<EggsStore>, query: &str| {
        let session = SessionContext::new();
        session.register_object_store(&Url::parse("eggsfs://cluster")?, store);
        let table = "CREATE EXTERNAL TABLE t (n BIGINT) STORED AS PARQUET \
                     LOCATION 'eggsfs://cluster/datafusion/'";
        session.sql(table).await?;
        anyhow::Ok(session.sql(query).await?.collect().await?)
    };
    two_writers(async |store, Range { start, end }| {
        run(
            store,
            &format!("INSERT INTO t SELECT * FROM range({start}, {end})"),
        )
        .await
        .map(drop)
    })
    .await?;
    has_every_row_once(&run(connect().await?, "SELECT n FROM t").await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn delta_lake_works_on_the_store() -> Result<()> {
    use deltalake_core::parquet::arrow::arrow_reader::ParquetRecordBatchReader;
    use deltalake_core::writer::{DeltaWriter as _, RecordBatchWriter};
    use deltalake_core::{DataType, DeltaTable, arrow, logstore::default_logstore};
    use object_store::{ObjectStoreExt as _, prefix::PrefixStore};
    arrow_helpers!(batch);
    arrow_helpers!(has_every_row_once);
    let url = Url::parse("eggsfs:///delta/")?;
    let open = |store: Arc<EggsStore>| {
        let of_table = Arc::new(PrefixStore::new(store.clone(), "delta"));
        DeltaTable::new(default_logstore(of_table, store, &url, &Default::default()))
    };
    let store = connect().await?;
    let mut table = open(store.clone())
        .create()
        .with_column("n", DataType::LONG, false, None)
        .await?;
    two_writers(async |store, rows| {
        let mut table = open(store);
        table.load().await?;
        let mut writer = RecordBatchWriter::for_table(&table)?;
        writer.write(batch(rows)?).await?;
        writer.flush_and_commit(&mut table).await?;
        Ok(())
    })
    .await?;
    table.load().await?;
    let mut batches = Vec::new();
    for file in table.get_file_uris()? {
        let bytes = store
            .get(&Url::parse(&file)?.path().into())
            .await?
            .bytes()
            .await?;
        batches.extend(
            ParquetRecordBatchReader::try_new(bytes, 8192)?.collect::<Result<Vec<_>, _>>()?,
        );
    }
    has_every_row_once(&batches);
    Ok(())
}

/// Gives Lance the scheme `eggsfs`.
#[derive(Debug)]
struct LanceProvider(Arc<EggsStore>);

#[async_trait::async_trait]
impl lance_io::object_store::ObjectStoreProvider for LanceProvider {
    async fn new_store(
        &self,
        url: Url,
        _: &lance::io::ObjectStoreParams,
    ) -> lance::Result<lance::io::ObjectStore> {
        let (equal_parts, lists_in_order, parallel, retries) = (false, true, 16, 3);
        Ok(lance::io::ObjectStore::new(
            self.0.clone(),
            url,
            None,
            None,
            equal_parts,
            lists_in_order,
            parallel,
            retries,
            None,
        ))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lance_works_on_the_store() -> Result<()> {
    use datafusion::arrow;
    use lance::dataset::{InsertBuilder, WriteMode, WriteParams};
    use lance_table::io::commit::ConditionalPutCommitHandler;
    arrow_helpers!(batch);
    arrow_helpers!(has_every_row_once);
    let write = async |store, rows, mode| {
        let session = lance::session::Session::default();
        session
            .store_registry()
            .insert("eggsfs", Arc::new(LanceProvider(store)));
        let params = WriteParams {
            mode,
            session: Some(session.into()),
            // For a scheme that it does not know, Lance would let one commit replace another.
            commit_handler: Some(Arc::new(ConditionalPutCommitHandler)),
            ..WriteParams::default()
        };
        let insert = InsertBuilder::new("eggsfs://cluster/lance").with_params(&params);
        anyhow::Ok(insert.execute(vec![batch(rows)?]).await?)
    };
    let mut table = write(connect().await?, 0..0, WriteMode::Create).await?;
    two_writers(async |store, rows| write(store, rows, WriteMode::Append).await.map(drop)).await?;
    table.checkout_latest().await?;
    has_every_row_once(
        &table
            .scan()
            .try_into_stream()
            .await?
            .try_collect::<Vec<_>>()
            .await?,
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_suite_of_object_store_0_13() -> Result<()> {
    use object_store::{ObjectStoreExt as _, integration as suite};
    let root = connect().await?;
    root.put(&"suite/first".into(), "".into()).await?;
    let store = EggsStore::new(ObjectTree::open(root.tree().client().clone(), "/suite").await?);
    suite::put_get_delete_list(&store).await;
    suite::list_with_delimiter(&store).await;
    suite::rename_and_copy(&store).await;
    suite::copy_if_not_exists(&store).await;
    suite::stream_get(&store).await;
    // These leave objects behind.
    suite::put_opts(&store, true).await;
    suite::put_get_attributes(&store).await;
    suite::get_opts(&store).await;
    suite::multipart_out_of_order(&store).await;
    Ok(())
}
