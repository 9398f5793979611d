//! A node's coordinate as the payload of an ack (wire-protocol reference, section 9.3).

use alloc::vec::Vec;

use crate::coordinate::Coordinate;
use crate::wire::msgpack::{Fault, Reader, append_array_len, append_f64, append_record, record};
use crate::wire::native::CoordinateError;

/// The version of the payload.
const VERSION: u8 = 1;

/// Appends a coordinate as the 130-byte payload of an ack.
pub fn write_coordinate(out: &mut Vec<u8>, coordinate: &Coordinate) {
    out.push(VERSION);
    append_record!(out, {
        b"Adjustment" => append_f64(coordinate.adjustment),
        b"Error" => append_f64(coordinate.error),
        b"Height" => append_f64(coordinate.height),
        b"Vec" => append_vec(&coordinate.vec),
    });
}

fn append_vec(out: &mut Vec<u8>, vec: &[f64]) {
    append_array_len(out, vec.len());
    vec.iter().for_each(|x| append_f64(out, *x));
}

/// Decodes a [valid](Coordinate::is_valid) coordinate from an ack's payload.
///
/// # Errors
/// See [`CoordinateError`]. A coordinate is malformed unless it has eight dimensions.
pub fn read_coordinate(payload: &[u8]) -> Result<Coordinate, CoordinateError> {
    let (&version, body) = payload.split_first().ok_or(CoordinateError::Absent)?;
    if version != VERSION {
        return Err(CoordinateError::Version(version));
    }
    let coordinate = read(body).map_err(|_| CoordinateError::Malformed)?;
    if !coordinate.is_valid() {
        return Err(CoordinateError::Invalid);
    }
    Ok(coordinate)
}

fn read(body: &[u8]) -> Result<Coordinate, Fault> {
    let mut vec = None;
    let mut error = 0.0;
    let mut adjustment = 0.0;
    let mut height = 0.0;
    let reader = &mut Reader::new(body);
    record!(reader: Fault, {
        b"Vec" => vec = Some(read_vec(reader)?),
        b"Error" => error = reader.f64()?,
        b"Adjustment" => adjustment = reader.f64()?,
        b"Height" => height = reader.f64()?,
    })?;
    Ok(Coordinate {
        vec: vec.ok_or(Fault::Malformed)?,
        error,
        adjustment,
        height,
    })
}

fn read_vec(reader: &mut Reader<'_>) -> Result<[f64; Coordinate::DIMENSIONS], Fault> {
    let mut vec = [0.0; Coordinate::DIMENSIONS];
    if reader.array_len()? != vec.len() as u64 {
        return Err(Fault::Malformed);
    }
    for x in &mut vec {
        *x = reader.f64()?;
    }
    Ok(vec)
}
